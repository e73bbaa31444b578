"""Two OpenStack sites, `a` and `b`, each with Keystone, Glance and Cinder."""
