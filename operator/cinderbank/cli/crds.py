"""The command `cinderbank crds`."""

import sys
from dataclasses import dataclass
from pathlib import Path

from cinderbank.api.crds import HEADER, render_crds
from cinderbank.api.reference import render_reference
from cinderbank.cli.command import Option, options
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.help_cache import FILE
from cinderbank.cli.help_cache import render as render_words
from cinderbank.cli.option_types import CommandOptions
from cinderbank.cli.output.sanitize import Verbatim
from cinderbank.cli.reference import commands_reference
from cinderbank.config import render_settings_reference
from cinderbank.metrics import render_metrics_reference


def _tree_option(name: str, text: str) -> Option:
    return Option(name, metavar="TREE", nargs="?", const=Path(), type=Path, help=f"{text} (default: .)")


@dataclass(frozen=True, kw_only=True)
class CrdsOptions(CommandOptions):
    write: Path | None
    check: Path | None


@options(
    CrdsOptions,
    [
        _tree_option("--write", "write crds/, their copy in deploy/, docs/reference/ and the help of that tree"),
        _tree_option("--check", "exit with 1 when one of these files would change"),
    ],
)
def crds(arguments: CrdsOptions) -> int:
    """Print the CustomResourceDefinitions.

    Examples:
      cinderbank crds | kubectl apply -f -
    """
    rendered, tree = render_crds(), arguments.write or arguments.check
    if tree is None:
        sys.stdout.write(Verbatim("".join(rendered.values())))
        return OK
    files = {tree / "crds" / name: text for name, text in rendered.items()}
    manifest = tree / "deploy/cinderbank.yaml"
    if manifest.is_file():  # it ends with the CRDs; `make manifest` renders what comes before them
        files[manifest] = manifest.read_text("utf-8").partition(HEADER)[0] + "".join(
            rendered[name] for name in sorted(rendered)
        )
    pages = {
        "commands": commands_reference,
        "custom-resources": render_reference,
        "settings": render_settings_reference,
        "metrics": render_metrics_reference,
    }
    files |= {tree / f"docs/reference/{name}.md": render() for name, render in pages.items()}
    if (help_file := tree / "operator/cinderbank/cli" / FILE).parent.is_dir():
        files[help_file] = render_words()
    stale = [path for path, text in files.items() if not path.is_file() or path.read_text("utf-8") != text]
    for path in stale:
        if arguments.write is None:
            print(f"{path} is outdated: run `make crds`", file=sys.stderr)
        else:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(files[path], encoding="utf-8")
    return FAILED if stale and arguments.write is None else OK
