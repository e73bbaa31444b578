"""Describes the machine of a benchmark: processor, memory, kernel and system."""

import os
import platform
import re
from pathlib import Path

SHA_INSTRUCTIONS = "sha_instructions"


def describe() -> dict[str, str]:
    """Processor, cores, memory, kernel, and system."""
    memory = re.search(r"MemTotal:\s+(\d+) kB", Path("/proc/meminfo").read_text())
    cpuinfo = Path("/proc/cpuinfo").read_text()
    processor = re.search(r"model name\s*:\s*(.*)", cpuinfo)
    has_sha = re.search(r"\b(sha_ni|sha2)\b", cpuinfo)  # the flags of x86 and of ARM
    system = re.search(r'PRETTY_NAME="(.*)"', Path("/etc/os-release").read_text())
    return {
        "processor": processor[1].strip() if processor else platform.machine(),
        SHA_INSTRUCTIONS: "yes" if has_sha else "no",
        "cores": str(os.cpu_count()),
        "memory": f"{int(memory[1]) / (1 << 20):.0f} GiB" if memory else "unknown",
        "kernel": platform.release(),
        "system": system[1] if system else platform.system(),
    }
