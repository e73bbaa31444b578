"""Creates networks, security groups and ports in a real Neutron."""

from contextlib import ExitStack
from itertools import count
from typing import Any


class Networks(ExitStack):
    """Each method returns an ID. The end of the block deletes everything, with all ports on these networks."""

    def __init__(self, connection: Any) -> None:
        super().__init__()
        self._neutron = connection.network
        self._subnet_numbers = count(1)
        self._groups = self.enter_context(ExitStack())  # they go last, because ports use them

    def network(self, name: str, **fields: object) -> str:
        network = self._neutron.create_network(name=name, **fields)
        self.callback(self._delete_network, network.id)
        self._neutron.create_subnet(network_id=network.id, ip_version=4, cidr=f"10.0.{next(self._subnet_numbers)}.0/24")
        return str(network.id)

    def group(self, name: str) -> str:
        group = self._neutron.create_security_group(name=name)
        self._groups.callback(self._neutron.delete_security_group, group.id)
        return str(group.id)

    def port(self, network_id: str, **fields: object) -> str:
        return str(self._neutron.create_port(network_id=network_id, **fields).id)

    def _delete_network(self, network_id: str) -> None:
        for port in list(self._neutron.ports(network_id=network_id)):
            self._neutron.delete_port(port)
        self._neutron.delete_network(network_id)
