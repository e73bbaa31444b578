"""Clients for Keystone, Cinder, Glance, Nova and Barbican. No other package imports openstack or keystoneauth1."""
