"""The rules of the source tree: where files live, who includes whom, who calls the system, lengths.

Each rule takes a Tree and yields Violations. `ALL` lists them; check.py runs them over the
repository and rules_test.py shows each of them a small tree that breaks it.
"""

import ast
import contextlib
import graphlib
import os
import re
from dataclasses import dataclass

import cpp_source

# A module may include itself and the modules it can reach downwards (ARCHITECTURE.md).
DIRECTLY_BELOW = {
    "server": ("events", "http", "tools"),
    "events": ("membership", "commands"),
    "membership": ("config",),
    "config": ("types",),
    "tools": ("psync",),
    "http": ("commands",),
    "commands": ("search", "regions"),
    "search": ("types",),
    "regions": ("psync",),
    "types": ("psync",),
    "psync": ("session",),
    "session": ("snapshot",),
    "snapshot": ("dispatch",),
    "dispatch": ("acl", "scripts"),
    "acl": ("engine",),
    "scripts": ("profiling",),
    "profiling": ("engine",),
    "engine": ("rdb",),
    "rdb": ("protocol",),
    "protocol": ("coordinator",),
    "coordinator": ("repair",),
    "repair": ("storage", "cluster"),
    "storage": ("object",),
    "cluster": ("object",),
    "object": ("runtime",),
    "runtime": (),
}
# Folders of a module, from below: each may include itself and those before it. What lies in the module
# itself stands above them.
FOLDERS = {
    "storage": ("journal", "lmdb", "value", "table", "compression", "store"),
    "coordinator": (
        *("values", "locks", "leadership", "election", "rebalancing", "replication"),
        "reads",
    ),
    "protocol": ("resp", "table"),
    "dispatch": ("listeners", "messages", "routing", "transactions", "colocation", "notifications"),
    "session": ("connection", "routing", "blocking", "scripting", "internal"),
    "psync": ("remote", "replica", "master"),
    "tools": ("import", "backup", "status"),
    "search": ("base", "text", "vector", "shape", "aggregate", "index", "query", "shard", "vector_set"),
    "commands": ("generic", "admin"),
}
# The parts of ShardStore. They count as the folder storage/store.
STORE_FOLDERS = ("writes", "checkpoints", "memory", "removal", "recovery", "consensus")
# tests/redis tests the modules from protocol to http, and tools, which share a namespace. So does tests/server for
# those from config to server.
SHARED_TESTS = ("redis", "server")
TEST_DIRECTORIES = (*DIRECTLY_BELOW, "redis", "scenarios", "simulator", "fuzz", "bench", "history", "layout")
SOURCE_DIRECTORIES = (
    "include",
    "src",
    "tests",
    "scripts",
    "redis-compat",
    "cmake",
    "docker",
    "conf",
    ".ci",
)
IGNORED_DIRECTORIES = ("node_modules", "__pycache__", "corpus", "build")
CODE_ENDINGS = (".h", ".cc", ".py", ".js", ".mjs", ".sh", ".cmake", "CMakeLists.txt", "Dockerfile")
CPP_ENDINGS = (".h", ".cc")
FOREIGN_CPP_ENDINGS = (".c", ".cpp", ".cxx", ".hpp", ".hh", ".hxx", ".ipp")

# Lines that hold only a comment do not count towards these two limits. Blank lines do.
MAX_FILE_LINES = 600
MAX_FUNCTION_LINES = 70
MAX_CLASS_METHODS = 80


@dataclass(frozen=True)
class Violation:
    path: str
    line: int
    message: str

    def __str__(self):
        return f"{self.path}:{self.line}: {self.message}"


class Tree:
    """The text files under a root that the rules look at, by their path from the root."""

    def __init__(self, files):
        self.files = files

    @classmethod
    def read(cls, root):
        files = {}
        for path in _paths(root):
            try:
                with open(os.path.join(root, path), encoding="utf-8") as file:
                    files[path] = file.read()
            except UnicodeDecodeError:
                continue  # a picture, a recorded frame: nothing the rules speak of
        return cls(files)

    def code(self):
        for path, text in sorted(self.files.items()):
            if _is_code(path, text):
                yield path, text

    def cpp(self):
        for path, text in sorted(self.files.items()):
            if path.endswith(CPP_ENDINGS):
                yield path, text


def _paths(root):
    for name in sorted(os.listdir(root)):
        if os.path.isfile(os.path.join(root, name)):
            yield name
    for top in SOURCE_DIRECTORIES:
        for folder, folders, names in os.walk(os.path.join(root, top)):
            folders[:] = sorted(set(folders) - set(IGNORED_DIRECTORIES))
            for name in sorted(names):
                yield os.path.relpath(os.path.join(folder, name), root)


def _is_code(path, text):
    return path.endswith(CODE_ENDINGS) or text.startswith("#!")


def _line_of(text, position):
    return text.count("\n", 0, position) + 1


def reachable(module):
    found = {module}
    for below in DIRECTLY_BELOW[module]:
        found |= reachable(below)
    return found


def module_of(path):
    """The module whose production code `path` is, or None."""
    parts = path.split("/")
    if parts[0] == "src" and len(parts) > 2 and parts[1] in DIRECTLY_BELOW:
        return parts[1]
    if parts[:2] == ["include", "quorate"] and len(parts) > 3 and parts[2] in DIRECTLY_BELOW:
        return parts[2]
    return None


def _height_in_module(path):
    """How many folders of its module are below this file's."""
    folders = FOLDERS.get(module_of(path), ())
    folder = path.removeprefix("include/").split("/")[2]
    return folders.index(folder) if folder in folders else len(folders)


def _tested_module(path):
    parts = path.split("/")
    is_of_one_module = parts[0] == "tests" and len(parts) > 2 and parts[1] not in SHARED_TESTS
    return parts[1] if is_of_one_module and parts[1] in DIRECTLY_BELOW else None


# --- where files live ---------------------------------------------------------

_MODULE_PLACES = "|".join(
    [
        *DIRECTLY_BELOW,
        *(f"{module}/{folder}" for module in FOLDERS for folder in FOLDERS[module]),
        *(f"storage/store/{folder}" for folder in STORE_FOLDERS),
        "types/[a-z_]+",  # a folder for each data type
    ]
)
_PLACES = (
    re.compile(r"include/quorate/(%s)/[a-z0-9_]+\.h" % _MODULE_PLACES),
    re.compile(r"src/(%s)/[a-z0-9_]+\.(h|cc)" % _MODULE_PLACES),
    re.compile(r"tests/(%s)/[a-z0-9_]+\.(h|cc)" % "|".join(TEST_DIRECTORIES)),
    re.compile(r"redis-compat/([a-z0-9_-]+/)*[a-z0-9_]+\.(h|cc)"),
)


def places(tree):
    for path in sorted(tree.files):
        if path.endswith(FOREIGN_CPP_ENDINGS):
            yield Violation(path, 1, "C++ sources end in .cc, headers in .h")
        elif path.endswith(CPP_ENDINGS) and not any(place.fullmatch(path) for place in _PLACES):
            yield Violation(
                path,
                1,
                "no module's place: include/quorate/<module>, src/<module>, tests/<module>; snake_case",
            )
        elif path.endswith(".cc") and not _test_name_is_right(tree, path):
            yield Violation(
                path,
                1,
                "a test's name ends in _test.cc; other code of a test needs a header of its name",
            )


def _test_name_is_right(tree, path):
    if _tested_module(path) is None and not path.startswith(tuple(f"tests/{name}/" for name in SHARED_TESTS)):
        return True
    return path.endswith("_test.cc") or path[: -len(".cc")] + ".h" in tree.files


_VAGUE_NAMES = {"util", "utils", "common", "misc", "helper", "helpers", "manager", "managers"}


def names(tree):
    for path in sorted(tree.files):
        for part in path.split("/"):
            vague = _VAGUE_NAMES.intersection(re.split(r"[^a-z]+", part.lower()))
            if vague:
                yield Violation(
                    path, 1, f"'{vague.pop()}' says nothing: name the one idea that lives there"
                )


# --- who includes whom --------------------------------------------------------

_RESERVED_HEADERS = (
    (re.compile(r"uv\.h|uv/.*"), "runtime", "libuv"),
    (re.compile(r"openssl/.*"), "runtime", "OpenSSL"),
    (re.compile(r"spdlog/spdlog\.h"), "runtime", "the includes of spdlog (use runtime/log.h)"),
    (re.compile(r"lmdb\.h"), "storage", "LMDB"),
    (re.compile(r"z(std|dict)\.h"), "storage", "zstd"),
    (re.compile(r"simdjson\.h"), "types", "simdjson"),
    (re.compile(r"re2/.*"), "types", "RE2"),
    (re.compile(r"libstemmer\.h|utf8proc\.h"), "search", "libstemmer and utf8proc"),
    (re.compile(r"lua.*\.h(pp)?|lauxlib\.h"), "scripts", "Lua"),
    (
        re.compile(r"sys/(socket|un|random|epoll)\.h|netinet/.*|arpa/.*|netdb\.h|sys/time\.h"),
        "runtime",
        "sockets, randomness and time of the system",
    ),
)


SHARD_ENGINE_HEADER = "include/quorate/engine/shard_engine.h"
_MAY_SEE_ALL_SERVICES = re.compile(
    r"(tests|src/(commands|http|server)|include/quorate/server)/.*"
    r"|src/(session/session_table|search/shard_search|types/time_series/label_(commands|scan))\.cc"
)


def includes(tree):
    for path, text in tree.cpp():
        if path.split("/")[0] not in ("include", "src", "tests"):
            continue
        for include in cpp_source.includes_of(text):
            fault = _include_fault(tree, path, include)
            if fault:
                yield Violation(path, include.line, fault)


def _include_fault(tree, path, include):
    if not include.quoted:
        return _reserved_fault(path, include.name)
    target = _resolve(tree, path, include.name)
    if target is None:
        return f'"{include.name}" is no header of this tree: system and library headers go in <>'
    if path.startswith("include/") and not target.startswith("include/"):
        return f"a public header includes the private {target}"
    if target == SHARD_ENGINE_HEADER and not _MAY_SEE_ALL_SERVICES.fullmatch(path):
        return "only commands and the assembly of a shard see all services: take a ShardEnv and those that you use"
    return _direction_fault(path, target)


def _reserved_fault(path, name):
    module = module_of(path)
    for pattern, owner, what in _RESERVED_HEADERS:
        if module not in (None, owner) and pattern.fullmatch(name):
            return f"<{name}>: {what} belong to {owner}, not to {module}"
    return None


def _resolve(tree, path, name):
    folder = os.path.dirname(path)
    for candidate in (f"{folder}/{name}", f"include/{name}", f"src/{name}", f"tests/{name}"):
        candidate = os.path.normpath(candidate)
        if candidate in tree.files:
            return candidate
    return None


def _direction_fault(path, target):
    own = module_of(path) or _tested_module(path)
    theirs = module_of(target)
    if own is None or theirs is None:
        if module_of(path) and theirs is None:
            return f"production code includes {target}"
        return None
    if theirs not in reachable(own):
        return f"{own} does not know {theirs}: a module includes only modules below it"
    if target.startswith("src/") and theirs != own:
        return f"{own} reaches into {theirs}: {target} is private"
    if module_of(path) == theirs:
        if _height_in_module(target) > _height_in_module(path):
            return f"{target} stands above this file: a folder includes only those below it"
    return None


# In these modules, no two classes call each other, directly or through others.
ACYCLIC_MODULES = ("session",)


def _component(path):
    """A header and its source file are one component."""
    return os.path.splitext(path.replace("include/quorate/", "src/"))[0]


def cycles(tree):
    for module in ACYCLIC_MODULES:
        uses = {}
        for path, text in tree.cpp():
            if module_of(path) == module:
                targets = (_resolve(tree, path, include.name) for include in cpp_source.includes_of(text))
                uses.setdefault(_component(path), set()).update(map(_component, filter(None, targets)))
        try:
            graphlib.TopologicalSorter({user: used - {user} for user, used in uses.items()}).prepare()
        except graphlib.CycleError as error:
            cycle = error.args[1][::-1]
            yield Violation(f"src/{module}", 1, "these include each other: " + " > ".join(cycle))


# --- what no module may call ----------------------------------------------------

_SYSTEM_CALLS = (
    (
        r"\b(?:system_clock|steady_clock|high_resolution_clock|utc_clock|file_clock)\b",
        "a clock of the system",
    ),
    (
        r"(?<![\w.>:])(?:std::|::)?time\s*\(\s*(?:nullptr|NULL|0|&\s*\w+)\s*\)",
        "a clock of the system",
    ),
    (r"\b(?:gettimeofday|clock_gettime|timespec_get)\s*\(", "a clock of the system"),
    (r"\brandom_device\b", "a random device"),
    (
        r"\b(?:getrandom|getentropy|arc4random|drand48|lrand48|srand|srandom)\s*\(",
        "a random device",
    ),
    # Not a declaration: `Random random();` and `int rand() const` have a type before the name.
    (
        r"(?:(?<=return )|(?<!\w\s)(?<!\w[&*>]\s))(?<![\w.>:&*])(?:std::|::)?(?:rand|random)\s*\(\s*\)",
        "a random device",
    ),
    (
        r"(?<![\w>])::\s*(?:socket|connect|accept4?|bind|listen|send|sendto|recv|recvfrom)\s*\(",
        "a socket",
    ),
    (
        r"\b(?:socket|socketpair)\s*\(\s*(?:AF_|PF_)|\b(?:AF_INET6?|AF_UNIX)\b"
        r"|\b(?:SOCK_STREAM|SOCK_DGRAM)\b|\bgetaddrinfo\s*\(",
        "a socket",
    ),
    (
        r"\b(?:sleep_for|sleep_until|usleep|nanosleep|clock_nanosleep)\b",
        "a wait for the system's clock",
    ),
)


def system_calls(tree):
    for path, text in tree.cpp():
        if module_of(path) in (None, "runtime"):
            continue
        code = cpp_source.code_of(text)
        for pattern, what in _SYSTEM_CALLS:
            for match in re.finditer(pattern, code):
                call = " ".join(match.group().split())
                yield Violation(
                    path,
                    _line_of(code, match.start()),
                    f"'{call}': {what} is reached only through runtime",
                )


def prefetches(tree):
    for path, text in tree.cpp():
        if path.endswith("/prefetch.h"):
            continue
        code = cpp_source.code_of(text)
        for match in re.finditer(r"\b__builtin_prefetch\b", code):
            yield Violation(
                path, _line_of(code, match.start()), "GCC may drop this prefetch: use prefetch_lines()"
            )


# A statement, without the `if (…)` that may guard it.
_AWAITING_STATEMENT = re.compile(r"(?:^|[;{}])\s*(?:if \((?:(?!co_await)[^;{}])*\) (?=\w))?([^;{}]*co_await[^;{}]*)")


def conditional_awaits(tree):
    """In an expression with co_await, GCC 16 also evaluates operands that ?:, && and || should skip."""
    for path, text in tree.cpp():
        code = cpp_source.code_of(text) if "co_await" in text else ""
        for match in _AWAITING_STATEMENT.finditer(code):
            if re.search(r"\s(\?|&&|\|\|)\s", match.group(1)):
                yield Violation(
                    path, _line_of(code, match.start(1)), "GCC miscompiles co_await beside ?:, && or ||: use an if"
                )


# --- how long things are ------------------------------------------------------


def _docstring_lines(text):
    found = set()
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, (ast.Module, ast.ClassDef, ast.FunctionDef)) and ast.get_docstring(node):
            found.update(range(node.body[0].lineno, node.body[0].end_lineno + 1))
    return found


def _comment_lines(path, text):
    """The numbers of the lines that hold only a comment, in the language of the file."""
    if path.endswith(CPP_ENDINGS):
        return cpp_source.comment_lines(text)
    comment = re.compile(r"\s*//" if path.endswith((".js", ".mjs")) else r"\s*#(?!!)")
    found = {number for number, line in enumerate(text.split("\n"), start=1) if comment.match(line)}
    if path.endswith(".py") or re.match(r"#!.*python", text):
        with contextlib.suppress(SyntaxError):
            found |= _docstring_lines(text)
    return found


def file_length(tree):
    for path, text in tree.code():
        lines = text.count("\n") + (not text.endswith("\n"))
        if lines <= MAX_FILE_LINES:
            continue
        code = lines - len(_comment_lines(path, text))
        if code > MAX_FILE_LINES:
            yield Violation(
                path, lines, f"{code} lines of code, at most {MAX_FILE_LINES}: split it by idea"
            )


def function_length(tree):
    for path, text in tree.cpp():
        try:
            functions = cpp_source.functions_of(text)
        except cpp_source.Unbalanced as fault:
            yield Violation(path, 1, f"cannot be measured: {fault}")
            continue
        for function in functions:
            if function.length <= MAX_FUNCTION_LINES:
                continue
            lines = set(range(function.line, function.line + function.length))
            code = len(lines - cpp_source.comment_lines(text))
            if code > MAX_FUNCTION_LINES:
                yield Violation(
                    path,
                    function.line,
                    f"{function.name} has {code} lines of code, at most {MAX_FUNCTION_LINES}",
                )


def class_size(tree):
    for path, text in tree.cpp():
        if path.split("/")[0] not in ("include", "src"):
            continue
        try:
            classes = cpp_source.classes_of(text)
        except cpp_source.Unbalanced:
            continue  # function_length reports it
        for found in classes:
            if found.methods > MAX_CLASS_METHODS:
                yield Violation(
                    path,
                    found.line,
                    f"{found.name} has {found.methods} methods, at most {MAX_CLASS_METHODS}: extract a class",
                )


# --- what a text must and must not say ----------------------------------------

_UNFINISHED = re.compile(
    r"\b(?:%s)\b" % "|".join(("TO" + "DO", "FIX" + "ME", "X" * 3, "HA" + "CK"))
)


def unfinished(tree):
    for path, text in sorted(tree.files.items()):
        for match in _UNFINISHED.finditer(text):
            yield Violation(
                path,
                _line_of(text, match.start()),
                f"'{match.group()}': unfinished work does not land",
            )


def header_shape(tree):
    for path, text in tree.cpp():
        if not path.endswith(".h"):
            continue
        if path.startswith("include/") and not text.startswith("//"):
            yield Violation(
                path,
                1,
                "a public header begins with a comment: what it is for, invariants, thread, errors",
            )
        if not re.search(r"^#pragma once$", text, re.MULTILINE):
            yield Violation(path, 1, "no #pragma once")


# --- what the tests must cover --------------------------------------------------

MUTANTS_HEADER = "include/quorate/runtime/mutants.h"
_NO_FAULTS = ("none", "hashes_collide")
# ctest gives the label `mutants` to the suites whose names end in Mutants.
_MUTANT_TEST = re.compile(r"^TEST(?:_[FP])?\(\s*(?!DISABLED_)\w*Mutants,\s*(?!DISABLED_)\w+\s*\)\s*\{", re.MULTILINE)
_NAMED_MUTANT = re.compile(r"(?P<harmless>\bexpect_nothing\(\s*)?\b(?:\w+::)*Mutant::(?P<name>\w+)")


def _block_at(code, start):
    """Returns the code from `start`, which follows an opening brace, up to the closing one."""
    depth = 1
    for brace in re.finditer(r"[{}]", code[start:]):
        depth += 1 if brace.group() == "{" else -1
        if depth == 0:
            return code[start : start + brace.start()]
    return code[start:]


def _mutants_expected_to_be_caught(tree):
    for path, text in tree.cpp():
        if not (path.startswith("tests/") and path.endswith("_test.cc") and "Mutant::" in text):
            continue
        code = cpp_source.code_of(text)
        for test in _MUTANT_TEST.finditer(code):
            named = _NAMED_MUTANT.finditer(_block_at(code, test.end()))
            yield from (mutant["name"] for mutant in named if not mutant["harmless"])


def mutants(tree):
    if MUTANTS_HEADER not in tree.files:
        return
    code = cpp_source.code_of(tree.files[MUTANTS_HEADER])
    enumeration = re.search(r"\benum class Mutant\b[^{]*\{([^}]*)\}", code)
    if enumeration is None:
        yield Violation(MUTANTS_HEADER, 1, "the enumeration Mutant was not found")
        return
    covered = {*_NO_FAULTS, *_mutants_expected_to_be_caught(tree)}
    for enumerator in re.finditer(r"(\w+)[^,]*", enumeration[1]):
        if enumerator[1] not in covered:
            yield Violation(
                MUTANTS_HEADER,
                _line_of(code, enumeration.start(1) + enumerator.start()),
                f"no test in a suite named *Mutants expects the mutant {enumerator[1]} to be caught",
            )


ALL = (
    places,
    names,
    includes,
    cycles,
    system_calls,
    prefetches,
    conditional_awaits,
    file_length,
    function_length,
    class_size,
    unfinished,
    header_shape,
    mutants,
)


def violations(tree):
    return [violation for rule in ALL for violation in rule(tree)]
