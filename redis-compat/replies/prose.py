"""The prose in the replies of COMMAND and HELP. Quorate writes its own, so it must differ from that of Redis."""

import re

# Shorter texts, such as a bare formula, may be equal by chance.
COMMON_WORDS_MAX = 5
KEY_SPEC_NOTES = re.compile(rb"(\$5\r\nnotes\r\n)\$\d+\r\n[^\r]+\r\n")
HELP_LENGTH = re.compile(rb"\A\*\d+\r\n(?=\+\S+ <subcommand> )")
HELP_DESCRIPTION = re.compile(rb"(?<=\r\n)(\+    [^\r]+\r\n)+")


def masked(raw):
    """Returns the bytes of a reply with a placeholder for each key spec's notes and each description in a HELP."""
    if HELP_LENGTH.match(raw):
        return HELP_DESCRIPTION.sub(b"<description>", HELP_LENGTH.sub(b"*", raw))
    return KEY_SPEC_NOTES.sub(rb"\1<notes>", raw)


def _texts(documentation):
    """Yields (command, text) for each summary, complexity and history entry in a RESP3 reply of COMMAND DOCS."""
    for name, fields in documentation.items():
        history = [change for _, change in fields.get(b"history", [])]
        for text in (fields.get(b"summary", b""), fields.get(b"complexity", b""), *history):
            yield name.decode(), text.decode()
        yield from _texts(fields.get(b"subcommands", {}))


def _long_texts(server):
    with server.connect(protocol=3) as connection:
        texts = _texts(connection.call("COMMAND", "DOCS"))
    return [(name, text) for name, text in texts if len(text.split()) > COMMON_WORDS_MAX]


def _words(text):
    return tuple(re.findall(r"\w+", text.lower()))


def copied(subject, reference):
    """Describes each long text in the subject's COMMAND DOCS that the reference has for any of its commands.

    Case and punctuation are ignored.
    """
    theirs = {_words(text) for _, text in _long_texts(reference)}
    return [
        f"COMMAND DOCS {name} has a text of {reference.binary}: {text}"
        for name, text in _long_texts(subject)
        if _words(text) in theirs
    ]
