"""Loads all YAML that comes from a user: bank files, clouds.yaml and its companions, kubeconfigs, Secrets and --set.

A few lines of aliases can expand to gigabytes, so the limits are checked before any value is created. No message quotes
the content, which may be a secret. Libraries get the loaded values, never the user's file.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Callable, Container, Iterator
from contextlib import contextmanager, suppress
from typing import Any, NamedTuple

import yaml

from cinderbank.errors import InvalidSpec
from cinderbank.text_files import invisible_in

DEPTH_LIMIT = 20
"""PyYAML's time grows with the square of the depth: six seconds for 5000 brackets."""

NODE_LIMIT = 50_000
"""Number of values that all aliases together may stand for. Each caller limits the size of the file itself."""

_CHARACTER_LIMIT = 16 << 20
"""Length of the text that all aliases together may stand for."""
_EXPANDED_DEPTH_LIMIT = 100

_QUOTED = re.compile(r"""(handle|alias|anchor|tag|character|but found|but got) (?:'(?!<)(?:[^'\\]|\\.)*'|"[^"]*")""")


class _Size(NamedTuple):
    """The size of a YAML value after its aliases are expanded."""

    nodes: int = 1
    characters: int = 0
    depth: int = 0

    def with_child(self, child: _Size) -> _Size:
        return _Size(self.nodes + child.nodes, self.characters + child.characters, max(self.depth, child.depth + 1))


class _Loader(yaml.SafeLoader):
    def __init__(self, text: str, where: str, *, ignores_tags: bool) -> None:
        super().__init__(text)
        self._where, self._ignores_tags = where, ignores_tags
        self._open: list[tuple[str | None, _Size]] = []
        self._sizes: dict[str, _Size] = {}
        self._aliased = _Size(0)

    def get_event(self) -> Any:
        event: Any = super().get_event()  # type: ignore[no-untyped-call]
        line = _line(event.start_mark)
        if isinstance(event, yaml.AliasEvent):
            self._complete(None, self._expanded(event.anchor, line))
        elif isinstance(event, yaml.CollectionStartEvent):
            self._open.append((event.anchor, _Size()))
            if len(self._open) > DEPTH_LIMIT:
                raise InvalidSpec(f"{self._where} is nested more than {DEPTH_LIMIT} levels deep")
        elif isinstance(event, yaml.CollectionEndEvent):
            self._complete(*self._open.pop())
        elif isinstance(event, yaml.ScalarEvent):
            if (event.tag or "").startswith("!") and not self._ignores_tags:
                raise InvalidSpec(f"{self._where}: {line}a value begins with !, which YAML drops; put it in quotes")
            self._complete(event.anchor, _Size(1, len(event.value)))
        return event

    def _expanded(self, anchor: str | None, line: str) -> _Size:
        """Add an alias to the total and return its size. Raise InvalidSpec if it has no anchor or exceeds a limit."""
        if (size := self._sizes.get(anchor or "")) is None:
            raise InvalidSpec(
                f"{self._where} is not YAML, because it has an alias without an anchor before it: {line}replace it by"
                " its value, or quote a text that begins with *"
            )
        self._aliased = self._aliased.with_child(size)
        for found, limit, unit in (
            (self._aliased.nodes, NODE_LIMIT, "values"),
            (self._aliased.characters, _CHARACTER_LIMIT, "characters"),
            (self._aliased.depth, _EXPANDED_DEPTH_LIMIT, "nested levels"),
        ):
            if found > limit:
                raise InvalidSpec(
                    f"{self._where} has more than {limit} {unit}: {line}replace the aliases by their values"
                )
        return size

    def _complete(self, anchor: str | None, size: _Size) -> None:
        if anchor:
            self._sizes[anchor] = size
        if self._open:
            self._open[-1] = self._open[-1][0], self._open[-1][1].with_child(size)

    def document(self) -> yaml.Node | None:
        """Return the only non-empty document, or None. Raise InvalidSpec if there are several."""
        found = None
        while self.check_node():
            node = self.get_node()
            if node is not None and node.value != "":
                if found is not None:
                    line = _line(node.start_mark)
                    raise InvalidSpec(
                        f"{self._where} has several YAML documents: {line}remove the `---` before this line"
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
                line = _line(key.start_mark)
                raise InvalidSpec(
                    f"{self._where}: {line}a key is a list or a mapping; quote a text that begins with {{"
                )
            found[key.value] = self.construct_object(value, deep=True) if key.value in typed else self.as_text(value)
        return found


def load(text: str, where: str) -> Any:
    """Parse YAML with its usual types, or return None if it is empty. Raise InvalidSpec, which begins with `where`."""
    with _loading(text, where, ignores_tags=False) as loader:
        node = loader.document()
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
    with _loading(text, where, ignores_tags=ignores_tags) as loader:
        node = loader.document()
        if isinstance(node, yaml.MappingNode):
            for key, count in Counter(key.value for key, _ in node.value if isinstance(key, yaml.ScalarNode)).items():
                if count > 1:
                    on_repeated(key, count)
        return None if node is None else loader.as_text(node, typed)


@contextmanager
def _loading(text: str, where: str, *, ignores_tags: bool) -> Iterator[_Loader]:
    """Yield a loader for `text`, and convert its errors to InvalidSpec without quoting the content."""
    if "\t" in text:
        with suppress(ValueError, RecursionError):  # JSON may be indented with tabs, and YAML may not
            json.loads(text)
            text = text.replace("\t", " ")
    try:
        yield _Loader(text, where, ignores_tags=ignores_tags)
    except yaml.MarkedYAMLError as error:
        # str(error) would repeat the lines around the error. The problem itself may quote a secret, too:
        # `password: !Secret!1` is an undefined tag handle '!Secret!'.
        problem = _QUOTED.sub(r"\1 ***", error.problem or "").replace("character *** that", "a character that")
        raise InvalidSpec(f"{where} is not YAML: {_line(error.problem_mark)}{problem}{invisible_in(text)}") from None
    except yaml.reader.ReaderError as error:
        line = text.count("\n", 0, error.position) + 1
        raise InvalidSpec(f"{where} is not YAML: line {line}: it has a control character") from None
    except (ValueError, LookupError, AttributeError, OverflowError, RecursionError):  # as for the date 2026-13-01
        raise InvalidSpec(
            f"{where} has a value that is not a valid number, date or boolean; put it in quotes"
        ) from None


def _line(mark: Any) -> str:
    return f"line {mark.line + 1}: " if mark else ""
