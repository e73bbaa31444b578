"""Neutron's API as a member sees it with the default policy. tests/contract/openstack/test_server_ports.py checks it."""

from datetime import timedelta
from ipaddress import ip_address, ip_network
from itertools import count
from uuid import uuid4

from tests.fakes.clock import START
from tests.unit.openstack.cloud import PROJECT, Answer

OTHER_PROJECT = "f" * 32
SECURITY = "port_security_enabled"
PAIRS = "allowed_address_pairs"


def refusal(status, kind):
    return Answer(status, {"NeutronError": {"type": kind, "message": kind, "detail": ""}})


def named(things, name):
    return next(each for each in things.values() if name in (each["id"], each["name"]))


def _add(things, fields):
    made = {"id": str(uuid4()), "name": "", "description": "", "project_id": PROJECT} | fields
    return things.setdefault(made["id"], made)


class NetworkApi:
    def __init__(self):
        self.networks = {}
        self.subnets = {}
        self.groups = {}
        self.ports = {}
        self._numbers = count(1)
        self.add_group("default")

    def add_network(self, name, cidr="10.0.0.0/16", **fields):
        """With another `project_id`, it is a shared network."""
        network = _add(self.networks, {"name": name, SECURITY: True, "subnets": []} | fields)
        if "subnets" not in fields:
            self.add_subnet(network["id"], cidr)
        return network

    def add_subnet(self, network, cidr, **fields):
        network = named(self.networks, network)
        subnet = _add(self.subnets, {"network_id": network["id"], "cidr": cidr, "ipv6_address_mode": None} | fields)
        network["subnets"].append(subnet["id"])
        return subnet

    def add_group(self, name, **fields):
        return _add(self.groups, {"name": name} | fields)

    def add_port(self, network, groups=None, **fields):
        """Takes names or IDs. Each port is a second younger than the last."""
        network = named(self.networks, network)
        number = next(self._numbers)
        port = {
            "network_id": network["id"],
            "device_id": "",
            "admin_state_up": True,
            "mac_address": f"fa:16:3e:00:{number // 256:02x}:{number % 256:02x}",
            "fixed_ips": [self._next_address(each) for each in self._subnets_of(network)],
            "created_at": f"{START + timedelta(seconds=number):%FT%TZ}",
            SECURITY: network[SECURITY],
        } | fields
        if groups is None:
            groups = ["default"] if port[SECURITY] else []
        port["security_groups"] = [named(self.groups, each)["id"] for each in groups]
        port[PAIRS] = [{"mac_address": port["mac_address"]} | each for each in fields.get(PAIRS, ())]
        return _add(self.ports, port)

    def _subnets_of(self, network):
        return [each for each in self.subnets.values() if each["network_id"] == network["id"]]

    def _used_addresses(self, network_id):
        used = set()
        for port in self.ports.values():
            if port["network_id"] == network_id:
                used.update(each["ip_address"] for each in port["fixed_ips"])
        return used

    def _next_address(self, subnet):
        """Neutron may choose any free address. The lowest is the most likely to be that of a lost server."""
        used = self._used_addresses(subnet["network_id"])
        return {"ip_address": next(str(it) for it in ip_network(subnet["cidr"]).hosts() if str(it) not in used)}

    def _address_refusal(self, network, address):
        subnets = [each for each in self._subnets_of(network) if ip_address(address) in ip_network(each["cidr"])]
        if network["project_id"] != PROJECT:
            return refusal(403, "PolicyNotAuthorized")
        if not subnets:
            return refusal(400, "InvalidIpForNetwork")
        if subnets[0]["ipv6_address_mode"] == "slaac":
            return refusal(400, "InvalidInput")
        if address in self._used_addresses(network["id"]):
            return refusal(409, "IpAddressAlreadyAllocated")
        return None

    def answer(self, request):
        kind, _, key = request.path.removeprefix("/network/v2.0/").partition("/")
        things = {
            "networks": self.networks,
            "subnets": self.subnets,
            "security-groups": self.groups,
            "ports": self.ports,
        }.get(kind)
        if things is None or (key and key not in things):
            return refusal(404, "NotFound")
        plural = kind.replace("-", "_")
        if request.method == "POST":
            return self._create_port(request.json["port"])
        if request.method == "DELETE":
            del things[key]
            return Answer(204)
        if request.method == "PUT":
            things[key] |= request.json["port"]
        if key:
            return Answer(body={plural[:-1]: things[key]})
        wanted = {name: value for name, value in request.query.items() if name != "fields"}
        return Answer(body={plural: [each for _, each in sorted(things.items()) if wanted.items() <= each.items()]})

    def _create_port(self, asked):
        network = self.networks.get(asked.pop("network_id"))
        groups = asked.pop("security_groups", None)
        if network is None or not set(groups or ()) <= self.groups.keys():
            return refusal(404, "NotFound")
        if network["project_id"] != PROJECT and asked.keys() & {SECURITY, PAIRS}:
            return refusal(403, "PolicyNotAuthorized")
        if not asked.get(SECURITY, network[SECURITY]):
            if asked.get(PAIRS):
                return refusal(409, "AddressPairAndPortSecurityRequired")
            if groups:
                return refusal(400, "PortSecurityAndIPRequiredForSecurityGroups")
        for each in asked.get("fixed_ips", ()):
            if "subnet_id" in each:
                each |= self._next_address(self.subnets[each["subnet_id"]])
            elif refused := self._address_refusal(network, each["ip_address"]):
                return refused
        return Answer(201, {"port": self.add_port(network["id"], groups, **asked)})
