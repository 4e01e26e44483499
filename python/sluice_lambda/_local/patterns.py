"""Which handlers watch a key."""

from __future__ import annotations

import re

from .._host import Handler

KEY, PREFIX, GLOB = 1, 2, 3
# The grammar of core/base/pattern.cc.
TOKEN = re.compile(r"(?P<folders>(?<![^/])\*{2,}/)|(?P<any>\*{2,})|(?P<star>\*)|(?P<one>\?)"
                   r"|\[(?P<negated>[!^]?)(?P<set>(?:\\.|[^\\])(?:\\.|[^]\\])*)]|\\?(?P<literal>.)", re.DOTALL)
WILDCARDS = {"folders": "(?:.*/)?", "any": ".*", "star": "[^/]*", "one": "[^/]"}


def _translate(token: re.Match[str]) -> str:
    if token.lastgroup == "set":
        members = re.findall(r"\\?(.)(?:-\\?(.))?", token["set"])
        return "(?!/)[" + "^" * bool(token["negated"]) + "".join(f"{re.escape(low)}-{re.escape(high or low)}" for low, high in members) + "]"
    return WILDCARDS.get(token.lastgroup or "") or re.escape(token["literal"])


def watches(handler: Handler, key: str) -> bool:
    if not handler.pattern_kind:
        return any(key.startswith(each.removeprefix("/")) for each in handler.prefixes)
    pattern = handler.pattern.removeprefix("/")
    if handler.pattern_kind in (KEY, PREFIX):
        return key == pattern if handler.pattern_kind == KEY else key.startswith(pattern)
    regex = TOKEN.sub(_translate, pattern) if handler.pattern_kind == GLOB else handler.pattern
    try:
        if re.search(r"\[:\^?[a-z]+:]", regex):
            raise re.error("it has a POSIX class")
        return re.fullmatch(regex, key, re.ASCII | re.DOTALL) is not None
    except re.error as error:
        raise ValueError(f"Python cannot match the pattern {handler.pattern} ({error}); name the function with --handler or handler=") from None
