"""Writes .rig/env, which gives a shell the addresses and credentials of the test environment."""

import shlex
from pathlib import Path
from typing import TYPE_CHECKING

from tests.environment.files import PRIVATE, write_atomically

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

HEAD = """\
# The test rig of this clone. For a shell:  set -a; . {path}; set +a
# Everything listens on 127.0.0.1 only and holds nothing of value; the secrets below are the rig's.
"""

TAIL = """
# To look further:
#   $OPENSTACK --os-cloud a volume list         project alpha at site a (b: project beta at site b)
#   $OPENSTACK --os-cloud a-admin volume service list
#   $KUBECTL --kubeconfig $KUBECONFIG_A get crds
#   python3 -m tests.environment status                 what runs, with ports and logs
#   python3 -m tests.environment kill site-a.cinder-volume ; python3 -m tests.environment start site-a.cinder-volume
#   python3 -m tests.environment down                   ends all of it and removes {state}
"""


def write(test_env: RealEnvironment) -> Path:
    """Composes the file from what every part says of itself; readable by its owner only."""
    path = test_env.state / "env"
    lines = [HEAD.format(path=path)]
    for part in test_env.parts:
        variables = part.environment(test_env)
        if variables:
            lines.append(f"\n# {part.name}\n")
        for name, (value, remark) in variables.items():
            if remark:
                lines.append(f"# {remark}\n")
            lines.append(f"{name}={shlex.quote(value)}\n")
    lines.append(TAIL.format(state=test_env.state))
    write_atomically(path, "".join(lines), PRIVATE)
    return path
