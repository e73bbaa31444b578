"""Recognizes the text files that describe a virtual machine, which users mistake for its disk."""

import re

from cinderbank.text.text_files import decode_head

VMDK_DESCRIPTOR = "a VMDK descriptor"
_XML_ROOT = re.compile(r"(?:\s|<\?.*?\?>|<!--.*?-->|<!DOCTYPE[^>]*>)*+<(?:[\w.-]+:)?([\w.-]+)", re.DOTALL)
_BY_XML_ROOT = {
    "Envelope": "an OVF description",
    "VirtualBox": "a VirtualBox machine description",
    "domain": "a libvirt domain description",
    "domainsnapshot": "a libvirt snapshot description",
    "Foundry": "a VMware VMXF description",
    "Parallels_disk_image": "a Parallels disk description",
}
_BY_LINE = {
    r'createType[ \t]*=[ \t]*"': VMDK_DESCRIPTOR,
    r"(?:\.encoding|config\.version|virtualHW\.version|\w+:\d+\.fileName)[ \t]*=": "a VMware description (VMX or VMSD)",
    r"SHA[\d-]+ ?\(.{1,255}\) ?= ?[0-9a-f]+": "an OVF manifest or another list of checksums",
    r"(?:scsi|sata|ide|virtio)\d+: [\w.-]+:\S": "a Proxmox machine description",
}


def decode_if_text(head: bytes) -> str:
    """Decode the start of a file, or return an empty string if it is binary. A disk has zeros in its first sectors."""
    text = decode_head(head)
    return "" if re.search(r"[\x00-\x08]", text) else text


def description_kind(head: bytes) -> str | None:
    """Return a phrase such as "an OVF description" for a file that starts with these bytes, or None."""
    text = decode_if_text(head)
    if root := _XML_ROOT.match(text):
        return _BY_XML_ROOT.get(root[1])
    return next((kind for line, kind in _BY_LINE.items() if re.search(rf"(?im)^[ \t]*{line}", text)), None)
