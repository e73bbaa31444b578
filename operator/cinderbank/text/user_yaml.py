"""Loads all YAML that comes from a user: bank files, clouds.yaml and its companions, kubeconfigs, Secrets and --set.

A few lines of aliases can expand to gigabytes, so the limits are checked before any value is created. No message quotes
the content, which may be a secret. Libraries get the loaded values, never the user's file.
"""

import json
import re
from collections import Counter
from collections.abc import Callable, Container, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from cinderbank.errors import InvalidSpec
from cinderbank.text.text_files import read_text

MAX_DEPTH = 20
"""PyYAML's time grows with the square of the depth: six seconds for 5000 brackets."""

MAX_ALIAS_NODES = 50_000
"""Number of values that all aliases together may stand for. Each caller limits the size of the file itself."""

_MAX_ALIAS_CHARACTERS = 16 << 20
"""Length of the text that all aliases together may stand for."""
_MAX_ALIAS_DEPTH = 100

_QUOTED = re.compile(r"""(handle|alias|anchor|tag|character|but found|but got) (?:'(?!<)(?:[^'\\]|\\.)*'|"[^"]*")""")


class _NodeSize(NamedTuple):
    """The size of a YAML value after its aliases are expanded."""

    nodes: int = 1
    characters: int = 0
    depth: int = 0

    def with_child(self, child: _NodeSize) -> _NodeSize:
        return _NodeSize(self.nodes + child.nodes, self.characters + child.characters, max(self.depth, child.depth + 1))


class _LimitedLoader(yaml.SafeLoader):
    def __init__(self, text: str, where: str, *, ignores_tags: bool) -> None:
        super().__init__(text)
        self._name, self._ignores_tags = where, ignores_tags
        self._open_nodes: list[tuple[str | None, _NodeSize]] = []
        self._anchor_sizes: dict[str, _NodeSize] = {}
        self._alias_total = _NodeSize(0)

    def get_event(self) -> Any:
        event: Any = super().get_event()  # type: ignore[no-untyped-call]
        line = _line_prefix(event.start_mark)
        if isinstance(event, yaml.AliasEvent):
            self._finish_node(None, self._count_alias(event.anchor, line))
        elif isinstance(event, yaml.CollectionStartEvent):
            self._open_nodes.append((event.anchor, _NodeSize()))
            if len(self._open_nodes) > MAX_DEPTH:
                raise InvalidSpec(f"{self._name} is nested more than {MAX_DEPTH} levels deep")
        elif isinstance(event, yaml.CollectionEndEvent):
            self._finish_node(*self._open_nodes.pop())
        elif isinstance(event, yaml.ScalarEvent):
            if (event.tag or "").startswith("!") and not self._ignores_tags:
                raise InvalidSpec(f"{self._name}: {line}a value begins with !, which YAML drops; put it in quotes")
            self._finish_node(event.anchor, _NodeSize(1, len(event.value)))
        return event

    def _count_alias(self, anchor: str | None, line: str) -> _NodeSize:
        """Add an alias to the total and return its size. Raise InvalidSpec if it has no anchor or exceeds a limit."""
        if (size := self._anchor_sizes.get(anchor or "")) is None:
            raise InvalidSpec(
                f"{self._name} is not YAML, because it has an alias without an anchor before it: {line}replace it by"
                " its value, or quote a text that begins with *"
            )
        self._alias_total = self._alias_total.with_child(size)
        for found, limit, unit in (
            (self._alias_total.nodes, MAX_ALIAS_NODES, "values"),
            (self._alias_total.characters, _MAX_ALIAS_CHARACTERS, "characters"),
            (self._alias_total.depth, _MAX_ALIAS_DEPTH, "nested levels"),
        ):
            if found > limit:
                raise InvalidSpec(
                    f"{self._name} has more than {limit} {unit}: {line}replace the aliases by their values"
                )
        return size

    def _finish_node(self, anchor: str | None, size: _NodeSize) -> None:
        if anchor:
            self._anchor_sizes[anchor] = size
        if self._open_nodes:
            self._open_nodes[-1] = self._open_nodes[-1][0], self._open_nodes[-1][1].with_child(size)

    def single_document(self) -> yaml.Node | None:
        """Return the only non-empty document, or None. Raise InvalidSpec if there are several."""
        found = None
        while self.check_node():
            node = self.get_node()
            if node is not None and node.value != "":
                if found is not None:
                    line = _line_prefix(node.start_mark)
                    raise InvalidSpec(
                        f"{self._name} has several YAML documents: {line}remove the `---` before this line"
                    )
                found = node
        return found

    def as_text(self, node: yaml.Node, typed: Container[str] = ()) -> Any:
        """Convert a node to Python with strings or None as scalars. Top-level keys in `typed` keep their types."""
        if isinstance(node, yaml.SequenceNode):
            return [self.as_text(each) for each in node.value]
        if not isinstance(node, yaml.MappingNode):
            return None if node.tag == "tag:yaml.org,2002:null" else node.value
        self.flatten_mapping(node)
        found = {}
        for key, value in node.value:
            if not isinstance(key, yaml.ScalarNode):
                line = _line_prefix(key.start_mark)
                raise InvalidSpec(f"{self._name}: {line}a key is a list or a mapping; quote a text that begins with {{")
            found[key.value] = self.construct_object(value, deep=True) if key.value in typed else self.as_text(value)
        return found


def read_document(path: Path, max_bytes: int) -> str:
    """Return the text of a YAML or *.json file, for `load` or `load_as_text`. Raises InvalidSpec, OSError."""
    text = read_text(path, max_bytes)
    if path.suffix != ".json" or not text.strip():
        return text
    try:
        json.loads(text, parse_int=str)  # int() refuses thousands of digits
    except json.JSONDecodeError as error:
        raise InvalidSpec(f"{path} is not JSON: line {error.lineno}: {error.msg}") from None
    except RecursionError:
        raise InvalidSpec(f"{path} is nested more than {MAX_DEPTH} levels deep") from None
    return text.replace("\t", " ")  # valid JSON has tabs only between its tokens, where YAML needs spaces


def load(text: str, where: str) -> Any:
    """Parse YAML with its usual types, or return None if it is empty. Raise InvalidSpec, which begins with `where`."""
    with _open_loader(text, where, ignores_tags=False) as loader:
        node = loader.single_document()
        return None if node is None else loader.construct_document(node)


def load_as_text(
    text: str,
    where: str,
    *,
    typed: Container[str] = (),
    ignores_tags: bool = False,
    on_repeated: Callable[[str, int], None] = lambda key, count: None,
) -> Any:
    """Parse like `load`, but keep scalars as strings or None, so that `project_id: 0123` stays as it is. Top-level keys
    in `typed` keep their types. `on_repeated` is called for each top-level key that occurs more than once."""
    with _open_loader(text, where, ignores_tags=ignores_tags) as loader:
        node = loader.single_document()
        if isinstance(node, yaml.MappingNode):
            for key, count in Counter(key.value for key, _ in node.value if isinstance(key, yaml.ScalarNode)).items():
                if count > 1:
                    on_repeated(key, count)
        return None if node is None else loader.as_text(node, typed)


@contextmanager
def _open_loader(text: str, where: str, *, ignores_tags: bool) -> Iterator[_LimitedLoader]:
    """Yield a loader for `text`, and convert its errors to InvalidSpec without quoting the content."""
    try:
        yield _LimitedLoader(text, where, ignores_tags=ignores_tags)
    except yaml.MarkedYAMLError as error:
        # str(error) would repeat the lines around the error. The problem itself may quote a secret, too:
        # `password: !Secret!1` is an undefined tag handle '!Secret!'.
        problem = _QUOTED.sub(r"\1 ***", error.problem or "").replace("character *** that", "a character that")
        raise InvalidSpec(f"{where} is not YAML: {_line_prefix(error.problem_mark)}{problem}") from None
    except yaml.reader.ReaderError as error:
        line = text.count("\n", 0, error.position) + 1
        raise InvalidSpec(f"{where} is not YAML: line {line}: it has a control character") from None
    except ValueError, LookupError, AttributeError, OverflowError, RecursionError:  # as for the date 2026-13-01
        raise InvalidSpec(
            f"{where} has a value that is not a valid number, date or boolean; put it in quotes"
        ) from None


def _line_prefix(mark: Any) -> str:
    return f"line {mark.line + 1}: " if mark else ""
