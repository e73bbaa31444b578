"""An ML2 mechanism driver that binds every port and connects nothing. Nova fails a build if a port cannot be bound."""

from neutron_lib.plugins.ml2 import api


class Driver(api.MechanismDriver):
    connectivity = "l2"

    def initialize(self):
        """There is no switch to set up."""

    def bind_port(self, context):
        context.set_binding(context.segments_to_bind[0][api.ID], "tap", {"port_filter": True}, status="ACTIVE")
