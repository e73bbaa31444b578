"""Adds the APIs of Nova and Neutron to a RestoringCloud. tests/contract/openstack/test_server_ports.py checks them."""

import json
import threading
from datetime import datetime, timedelta
from itertools import count
from urllib.parse import unquote
from uuid import uuid4

from cinderbank.facts import GIB
from cinderbank.jobs.job import JobCloud
from cinderbank.openstack.nova import ATTACHED_VOLUMES_KEY
from tests.fakes.network_api import SECURITY, NetworkApi, named
from tests.fakes.small_cloud import IMAGE
from tests.unit.openstack.cloud import PROJECT, Answer


def _refusal(status, message):
    return Answer(status, {"computeFault": {"code": status, "message": message}})


_SECONDS = count(1)


def _set_status(volume, status):
    """Cinder's clock has moved on by then."""
    updated_at = datetime.fromisoformat(volume["created_at"]) + timedelta(seconds=next(_SECONDS))
    volume |= {"status": status, "updated_at": updated_at.isoformat()}


class ComputeApi:
    """A new server is in BUILD, with unbound ports, until it is read by its ID."""

    def __init__(self, cloud):
        self.cloud = cloud
        self.neutron = NetworkApi()
        self.servers = {}
        self.flavors = ["small"]
        self.key_pairs = []
        self.server_groups = []
        """Each has an `id`, a `name`, `policies` and `members`."""
        self.created = []
        """The accepted requests for servers."""
        self.floating_ips = {}
        """By the ID of their port."""
        self.broken = set()
        """The IDs of the servers for which Nova answers 500."""
        self.failing_builds = set()
        """The names of the servers that find no host."""
        self.rule = lambda request: None
        """May return another answer to a request for any service. It can call `answer` for the usual effect."""
        self._building = {}
        self._port_ids = {}
        self._ports_of_nova = set()
        self._lock = threading.RLock()
        self._other_services = cloud.answer_to
        cloud.answer_to = lambda request: self.rule(request) or self.answer(request)
        cloud.regions |= {"compute": ["One"], "network": ["One"]}
        self.access = JobCloud("here", json.dumps(cloud.clouds_yaml()).encode())

    def add(self, name, volumes=1, shared=(), ports=(), **fields):
        """Adds a server with that many new volumes. With `image=""`, it boots from the first."""
        own = [{"id": self.cloud._add("volumes", {"name": f"{name}-{n}"})["id"]} for n in range(volumes)]
        server = {
            "id": str(uuid4()),
            "name": name,
            "tenant_id": PROJECT,
            "status": "ACTIVE",
            "OS-EXT-STS:vm_state": "active",
            "image": {"id": str(uuid4())},
            "flavor": {"original_name": "small", "vcpus": 1, "ram": 512, "disk": 1},
            "config_drive": "",
            "metadata": {},
            ATTACHED_VOLUMES_KEY: [*own, *shared],
        } | fields
        for volume in self._volumes_of(server):
            _set_status(volume, "in-use")
            volume.setdefault("attachments", []).append({"server_id": server["id"]})
        self._bind(server["id"], ports)
        return self.servers.setdefault(server["id"], server)

    def delete(self, server_id):
        """Keeps its volumes, and the ports that Nova did not create."""
        for port in self.ports_of(server_id):
            port["device_id"] = ""
            if port["id"] in self._ports_of_nova:
                del self.neutron.ports[port["id"]]
        for volume in self._volumes_of(self.servers.pop(server_id)):
            volume["attachments"] = [each for each in volume["attachments"] if each["server_id"] != server_id]
            _set_status(volume, "in-use" if volume["attachments"] else "available")

    def ports_of(self, server_id):
        ports = map(self.neutron.ports.get, self._port_ids[server_id])
        return [each for each in ports if each and each["device_id"] == server_id]

    def wiring(self, server_id):
        """Returns the network and the groups of each port, in the guest's order. An unfiltered port has None."""
        found = []
        for port in self.ports_of(server_id):
            groups = sorted(self.neutron.groups[each]["name"] for each in port["security_groups"])
            found.append((self.neutron.networks[port["network_id"]]["name"], groups if port[SECURITY] else None))
        return found

    def answer(self, request):
        service, *path = request.path.strip("/").split("/")
        if service in ("compute", "network"):
            self.cloud.requests.append(request)
            with self._lock:
                return self.neutron.answer(request) if service == "network" else self._compute(request, path[1:])
        if path[-1:] == ["action"] and (asked := request.json.get("os-set_bootable")):
            self.cloud.things["volumes"][path[-2]]["bootable"] = str(asked["bootable"]).lower()
            return Answer(200)
        return self._other_services(request)

    def _compute(self, request, path):
        match path:
            case ["flavors", *_]:
                return Answer(body={"flavors": [{"id": f"id-{each}", "name": each} for each in self.flavors]})
            case ["os-server-groups"]:
                return Answer(body={"server_groups": self.server_groups})
            case ["os-keypairs", name] if unquote(name) in self.key_pairs:
                return Answer(body={"keypair": {"name": unquote(name)}})
            case ["servers"] if request.method == "POST":
                return self._accept(request.json["server"], request.json.get("os:scheduler_hints", {}))
            case ["servers", "detail"]:
                return Answer(body={"servers": [self._shown(each) for each in self.servers.values()]})
            case ["servers", server_id, *_] if server_id in self.broken:
                return _refusal(500, "Unexpected API Error.")
            case ["servers", server_id, *rest] if server_id in self.servers:
                return self._about(self.servers[server_id], request, rest)
        return _refusal(404, "The resource could not be found.")

    def _about(self, server, request, path):
        match request.method, path:
            case "GET", []:
                if asked := self._building.pop(server["id"], None):
                    self._build(server, asked)
                return Answer(body={"server": self._shown(server)})
            case "DELETE", []:
                self.delete(server["id"])
                return Answer(204)
            case "GET", ["os-volume_attachments"]:
                volumes = enumerate(server[ATTACHED_VOLUMES_KEY], ord("b" if server["image"] else "a"))
                attached = [{"volumeId": each["id"], "device": f"/dev/vd{chr(letter)}"} for letter, each in volumes]
                return Answer(body={"volumeAttachments": attached})
            case "GET", ["os-interface"]:
                ports = sorted(self.ports_of(server["id"]), key=lambda each: each["id"])
                shown = [{"port_id": each["id"], "mac_addr": each["mac_address"]} for each in ports]
                return Answer(body={"interfaceAttachments": shown})
            case "POST", ["action"]:
                image = {"status": "active", "disk_format": "vdi", "size": len(IMAGE), "virtual_size": GIB}
                asked = request.json["createImage"]
                image |= {"name": asked["name"], "instance_uuid": server["id"], **asked.get("metadata", {})}
                image_id = self.cloud._add("images", image)["id"]
                self.cloud._uploads[image_id] = IMAGE
                return Answer(202, {"image_id": image_id})
        return _refusal(404, "The resource could not be found.")

    def _shown(self, server):
        addresses = {}
        all_groups = []
        for port, (network, groups) in zip(self.ports_of(server["id"]), self.wiring(server["id"]), strict=True):
            mac = {"OS-EXT-IPS-MAC:mac_addr": port["mac_address"]}
            listed = addresses.setdefault(network, [])
            listed += [{"addr": each["ip_address"], "OS-EXT-IPS:type": "fixed"} | mac for each in port["fixed_ips"]]
            if floating := self.floating_ips.get(port["id"]):
                listed.append({"addr": floating, "OS-EXT-IPS:type": "floating"} | mac)
            all_groups += [{"name": each} for each in groups or ()]
        return {"addresses": addresses, "security_groups": all_groups} | server

    def _accept(self, asked, hints):
        disks = asked.get("block_device_mapping_v2", ())
        volumes = [{"id": each["uuid"]} for each in disks if each["source_type"] == "volume"]
        for each in volumes:
            volume = self.cloud.things["volumes"].get(each["id"], {})
            if volume.get("status") != "available" and not volume.get("multiattach"):
                return _refusal(400, f"Invalid volume: the status of {each['id']} must be available")
        for port_id in (each["port"] for each in _interfaces(asked) if "port" in each):
            if port_id not in self.neutron.ports:
                return _refusal(400, f"Port id {port_id} could not be found.")
            if self.neutron.ports[port_id]["device_id"]:
                return _refusal(409, f"Port {port_id} is still in use.")
        server = self.add(asked["name"], 0, volumes, status="BUILD", metadata=asked.get("metadata", {}))
        server["image"] = {"id": asked["imageRef"]} if asked.get("imageRef") else ""
        server["config_drive"] = "True" if asked.get("config_drive") else ""
        server["key_name"] = asked.get("key_name")
        server["flavor"]["original_name"] = asked["flavorRef"].removeprefix("id-")
        if "group" in hints:
            next(each for each in self.server_groups if each["id"] == hints["group"])["members"].append(server["id"])
        self.created.append(asked)
        self._building[server["id"]] = asked
        return Answer(202, {"server": {"id": server["id"]}})

    def _build(self, server, asked):
        groups = [each["name"] for each in asked.get("security_groups", ())]
        if groups == ["default"]:
            groups = []
        if fault := self._fault(asked, groups):
            server |= {"status": "ERROR", "OS-EXT-STS:vm_state": "error", "fault": {"message": fault}}
            return
        ports = []
        for each in _interfaces(asked):
            if "port" in each:
                ports.append(self.neutron.ports[each["port"]])
            else:
                ports.append(self.neutron.add_port(each["uuid"], groups or None))
                self._ports_of_nova.add(ports[-1]["id"])
        self._bind(server["id"], ports)
        server["status"] = "ACTIVE"

    def _fault(self, asked, groups):
        if asked["name"] in self.failing_builds:
            return "No valid host was found."
        for each in groups:
            if named(self.neutron.groups, each)["project_id"] != PROJECT:  # as up to OpenStack 2024.2
                return f"Security group {each} not found."
        for each in _interfaces(asked):
            port = self.neutron.ports.get(each.get("port"))
            if "port" in each and (port is None or port["device_id"]):
                return "Failed to allocate the network(s)."
            if groups and not named(self.neutron.networks, port["network_id"] if port else each["uuid"])[SECURITY]:
                return "Security groups need a network with port security."
        return ""

    def _bind(self, server_id, ports):
        self._port_ids[server_id] = [each["id"] for each in ports]
        for port in ports:
            port["device_id"] = server_id

    def _volumes_of(self, server):
        volumes = self.cloud.things["volumes"]
        return [volumes[each["id"]] for each in server[ATTACHED_VOLUMES_KEY] if each["id"] in volumes]


def _interfaces(asked):
    return [] if asked["networks"] == "none" else asked["networks"]
