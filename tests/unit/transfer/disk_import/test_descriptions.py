"""The description of a virtual machine is recognized however it was saved."""

import pytest

from cinderbank.transfer.disk_import.descriptions import description_kind

SAMPLES = {
    "OVF": '<?xml version="1.0"?>\n<!-- by <ovftool> -->\n<ovf:Envelope\n xmlns:ovf="x"/>\n',
    "VirtualBox": '<?xml version="1.0"?>\n<!--\n** DO NOT EDIT\n-->\n<VirtualBox version="1.19"/>\n',
    "libvirt": "\n<!-- generated -->\n<domain type='kvm'><name>wéb</name></domain>",
    "VMX": '#!/usr/bin/vmware\ndisplayName = "wéb"\nscsi0:0.fileName = "web.vmdk"\n',
    "manifest": f"SHA256(web.ovf)= {'ab' * 32}\n",
    "Proxmox": "cores: 2\nscsi0: local-lvm:vm-100-disk-0,size=8G\n",
}


@pytest.mark.parametrize("kind", SAMPLES)
def test_any_encoding_and_line_ending(kind):
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "cp1252"):
        for newline in ("\n", "\r\n", "\r"):
            assert kind in description_kind(SAMPLES[kind].replace("\n", newline).encode(encoding))
