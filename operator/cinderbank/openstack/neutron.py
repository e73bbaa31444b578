"""The client for Neutron (network): the ports of servers, and the names of their security groups."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import Any

from openstack.connection import Connection

from cinderbank.backup.server_metadata import AddressPair
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.openstack.http import (
    Call,
    JsonBody,
    endpoint,
    list_items,
    optional_service,
    parse_created,
    protocol_error,
    write,
)

PORT_SECURITY_KEY = "port_security_enabled"


@dataclass(frozen=True, slots=True)
class Network:
    id: str
    has_port_security: bool = True
    """The setting that a new port inherits."""
    is_managed: bool = True
    """True for its owner and for an administrator. By Neutron's default policy, only they may set the port security
    and the address pairs of a port."""
    has_subnet: bool = True
    is_private: bool = False
    """True if the project owns it, and it is neither shared nor external."""


@dataclass(frozen=True, slots=True)
class Subnet:
    id: str
    cidr: IPv4Network | IPv6Network
    is_automatic: bool = False
    """True for SLAAC: each port gets an address that follows from its MAC address, and cannot ask for another."""

    def has(self, address: str) -> bool:
        return self.has_version_of(address) and ip_address(address) in self.cidr

    def has_version_of(self, address: str) -> bool:
        try:
            return ip_address(address).version == self.cidr.version
        except ValueError:
            return False


@dataclass(frozen=True, slots=True)
class FixedIps:
    """The addresses that a new port asks for. If it asks for nothing, Neutron chooses."""

    addresses: tuple[str, ...] = ()
    subnet_ids: tuple[str, ...] = ()
    """It also gets any address of each of these."""


@dataclass(frozen=True, slots=True)
class PortSettings:
    """Everything that decides which traffic a port passes."""

    network_id: str
    has_port_security: bool
    group_ids: frozenset[str]
    address_pairs: frozenset[AddressPair]
    is_disabled: bool = False


@dataclass(frozen=True, slots=True)
class PortFacts:
    id: str
    name: str
    device_id: str
    """The server that has the port. Nova sets it only during the build."""
    mac_address: str
    addresses: frozenset[str]
    created_at: str
    """In ISO 8601, with whole seconds."""
    settings: PortSettings
    description: str = ""


class OpenStackNeutron:
    """Raises the same errors as `ports.Cinder`, and InvalidSpec if the cloud has no Neutron."""

    def __init__(self, connection: Connection) -> None:
        self._proxy = optional_service(connection, "network")

    def ports(self, **wanted: str) -> list[PortFacts]:
        """Return the ports whose fields have these values."""
        call = Call("list", "ports")
        listed = list_items(self._proxy, self._url("/ports", call), call, key="ports", params=wanted)
        # Neutron may ignore a filter that it does not know, and callers delete what they find.
        return [_parse_port(each, call) for each in listed if wanted.items() <= each.items()]

    def group_names(self, project_id: str) -> dict[str, str]:
        """Return, by ID, the name of each security group that this name selects in the project: it is the project's
        only one with that name, or else the only one at all."""
        call = Call("list", "security groups")
        params = {"fields": ("id", "name", "project_id")}  # their rules are slow to list
        url = self._url("/security-groups", call)
        by_name: dict[str, list[JsonBody]] = {}
        for each in list_items(self._proxy, url, call, key="security_groups", params=params):
            group = JsonBody(each, call)
            by_name.setdefault(group.text("name"), []).append(group)
        names = {}
        for name, groups in by_name.items():
            selected = [each for each in groups if each.text("project_id") == project_id] or groups
            if name and len(selected) == 1:
                names[selected[0].needed_text("id")] = name
        return names

    def networks_by_name(self, project_id: str) -> dict[str, set[str]]:
        """Return the IDs of the project's own networks, by name."""
        call = Call("list", "networks")
        params = {"project_id": project_id}
        ids_by_name: dict[str, set[str]] = {}
        for each in list_items(self._proxy, self._url("/networks", call), call, key="networks", params=params):
            network = JsonBody(each, call)
            if network.text("project_id") == project_id:
                ids_by_name.setdefault(network.text("name"), set()).add(network.needed_text("id"))
        return ids_by_name

    def subnets(self, network_id: str) -> list[Subnet]:
        call = Call("list", "subnets")
        params = {"network_id": network_id}
        listed = list_items(self._proxy, self._url("/subnets", call), call, key="subnets", params=params)
        return [_parse_subnet(JsonBody(each, call), call) for each in listed if params.items() <= each.items()]

    def create_port(
        self, name: str, description: str, settings: PortSettings, network: Network, fixed_ips: FixedIps
    ) -> PortFacts:
        """Create a port with all its settings in one request. Not idempotent."""
        call = Call("create", f"port {name}", makes=True, bad_request=InvalidSpec)
        port: dict[str, Any] = {
            "name": name,
            "description": description,
            "network_id": settings.network_id,
            "security_groups": sorted(settings.group_ids),  # without the key, the port would get `default`
        }
        # The policy applies to each key that is sent, even if its value changes nothing.
        if settings.has_port_security != network.has_port_security:
            port[PORT_SECURITY_KEY] = settings.has_port_security
        if settings.is_disabled:
            port["admin_state_up"] = False
        if settings.address_pairs:
            port["allowed_address_pairs"] = [each.model_dump(exclude_none=True) for each in settings.address_pairs]
        if fixed_ips.addresses:
            port["fixed_ips"] = [{"ip_address": each} for each in fixed_ips.addresses]
            port["fixed_ips"] += [{"subnet_id": each} for each in fixed_ips.subnet_ids]
        response = write(self._proxy, "POST", self._url("/ports", call), call, {"port": port}, expected=(201,))
        return parse_created(response, call, lambda body: _parse_port(body.get("port"), call))

    def clear_description(self, port_id: str) -> None:
        call = Call("update", f"port {port_id}")
        write(self._proxy, "PUT", self._url(f"/ports/{port_id}", call), call, {"port": {"description": ""}})

    def delete_port(self, port_id: str) -> None:
        """Delete the port, if it exists. Neutron does that even if a server has it."""
        call = Call("delete", f"port {port_id}")
        with suppress(SourceGone):
            write(self._proxy, "DELETE", self._url(f"/ports/{port_id}", call), call, expected=(204,))

    def _url(self, path: str, call: Call) -> str:
        root = endpoint(self._proxy, call)
        if root is None:
            raise InvalidSpec(f"{call}: the catalog of this cloud has no network service")
        return f"{root.removesuffix('/v2.0')}/v2.0{path}"


def has_port_security(port_or_network: Mapping[str, Any]) -> bool:
    """A Neutron without the extension `port-security` omits the field, and filters every port."""
    return port_or_network.get(PORT_SECURITY_KEY) is not False


def _parse_subnet(subnet: JsonBody, call: Call) -> Subnet:
    try:
        cidr = ip_network(subnet.needed_text("cidr"), strict=False)
    except ValueError:
        raise protocol_error(call, "`cidr` is not a network") from None
    modes = {subnet.text("ipv6_address_mode"), subnet.text("ipv6_ra_mode")}
    return Subnet(subnet.needed_text("id"), cidr, is_automatic=not modes.isdisjoint({"slaac", "dhcpv6-stateless"}))


def _parse_port(content: Any, call: Call) -> PortFacts:
    port = JsonBody(content, call)
    group_ids = content.get("security_groups") or []
    if not isinstance(group_ids, list) or not all(isinstance(each, str) for each in group_ids):
        raise protocol_error(call, "`security_groups` is not a list of IDs")
    pairs = _parse_pairs(port.objects("allowed_address_pairs"), port.text("mac_address"))
    return PortFacts(
        id=port.id(),
        name=port.text("name"),
        device_id=port.text("device_id"),
        mac_address=port.text("mac_address"),
        addresses=frozenset(each.text("ip_address") for each in port.objects("fixed_ips")),
        created_at=port.text("created_at"),
        settings=PortSettings(
            port.needed_text("network_id"),
            has_port_security(content),
            frozenset(group_ids),
            pairs,
            is_disabled=content.get("admin_state_up") is False,
        ),
        description=port.text("description"),
    )


def _parse_pairs(pairs: Sequence[JsonBody], own_mac: str) -> frozenset[AddressPair]:
    found = set()
    for each in pairs:
        # Neutron fills in the port's own MAC address, which a restored port does not have.
        mac = each.text("mac_address")
        other_mac = None if mac in ("", own_mac) else mac
        found.add(AddressPair(ip_address=each.needed_text("ip_address"), mac_address=other_mac))
    return frozenset(found)
