"""Each rule against a small tree that breaks it, and one that only looks as if it did."""

import os
import tempfile
import unittest

import rules

HEADER = "// What it is for.\n#pragma once\n"


def lines(count, line="int x;"):
    return f"{line}\n" * count


class RuleTest(unittest.TestCase):
    def found(self, rule, files):
        return [(violation.path, violation.line) for violation in rule(rules.Tree(files))]

    def assert_breaks(self, rule, path, text, line=1, others=None):
        files = {**(others or {}), path: text}
        self.assertIn(
            (path, line),
            self.found(rule, files),
            f"{path!r} with {text[:60]!r} should break the rule",
        )

    def assert_keeps(self, rule, path, text, others=None):
        files = {**(others or {}), path: text}
        self.assertEqual(self.found(rule, files), [])


class Places(RuleTest):
    def test_cpp_outside_its_module(self):
        for path in (
            "src/main.cc",
            "src/utilities/a.cc",
            "src/dispatch/strings/get.cc",
            "include/quorate/a.h",
            "include/redis/a.h",
            "tests/a_test.cc",
            "tests/other/a_test.cc",
            "scripts/a.cc",
            "src/dispatch/Get.cc",
        ):
            with self.subTest(path):
                self.assert_breaks(rules.places, path, "")

    def test_other_endings(self):
        for path in ("src/dispatch/a.cpp", "include/quorate/dispatch/a.hpp", "redis-compat/a.c"):
            with self.subTest(path):
                self.assert_breaks(rules.places, path, "")

    def test_a_test_without_the_name_of_one(self):
        self.assert_breaks(rules.places, "tests/redis/get.cc", "")

    def test_right_places(self):
        for path in (
            "src/dispatch/get.cc",
            "src/dispatch/get.h",
            "src/types/string/get.cc",
            "include/quorate/dispatch/get.h",
            "include/quorate/protocol/table/get.h",
            "tests/redis/get_test.cc",
            "tests/scenarios/disk.cc",
            "tests/fuzz/resp_fuzzer.cc",
            "redis-compat/clients/a.cc",
            "src/server/main.cc",
        ):
            with self.subTest(path):
                self.assert_keeps(rules.places, path, "")

    def test_a_tests_own_support_with_its_header(self):
        self.assert_keeps(
            rules.places, "tests/redis/client.cc", "", {"tests/redis/client.h": HEADER}
        )


class Names(RuleTest):
    def test_vague_names(self):
        for path in (
            "src/dispatch/utils.cc",
            "src/dispatch/string_util.h",
            "tests/redis/common.h",
            "scripts/misc",
            "src/dispatch/key_manager.cc",
            "redis-compat/helpers/a.py",
            "tests/redis/test_helper.h",
        ):
            with self.subTest(path):
                self.assert_breaks(rules.names, path, "")

    def test_names_that_contain_such_letters(self):
        for path in (
            "src/dispatch/command.cc",
            "src/dispatch/utility_cost.cc",
            "src/dispatch/commons_license.cc",
        ):
            with self.subTest(path):
                self.assert_keeps(rules.names, path, "")


class Includes(RuleTest):
    TREE = {
        **{f"include/quorate/{module}/api.h": HEADER for module in rules.DIRECTLY_BELOW},
        **{f"src/{module}/inner.h": HEADER for module in rules.DIRECTLY_BELOW},
        "tests/scenarios/disk.h": HEADER,
    }
    BELOW = {
        "coordinator": {"repair", "storage", "cluster", "object", "runtime"},
        "repair": {"storage", "cluster", "object", "runtime"},
        "storage": {"object", "runtime"},
        "cluster": {"object", "runtime"},
        "object": {"runtime"},
        "runtime": set(),
    }
    CHAIN = "coordinator protocol rdb dispatch psync types commands http server".split()
    for lower, upper in zip(CHAIN, CHAIN[1:]):
        BELOW[upper] = {lower, *BELOW[lower]}
    BELOW["tools"] = {"psync", *BELOW["psync"]}
    BELOW["server"].add("tools")

    def test_direction_between_every_two_modules(self):
        for own, below in self.BELOW.items():
            for other in self.BELOW:
                text = f'\n#include "quorate/{other}/api.h"\n'
                for path in (
                    f"src/{own}/a.cc",
                    f"include/quorate/{own}/a.h",
                    f"tests/{own}/a_test.cc",
                ):
                    with self.subTest(path=path, other=other):
                        if other == own or other in below:
                            self.assert_keeps(rules.includes, path, text, self.TREE)
                        else:
                            self.assert_breaks(rules.includes, path, text, 2, self.TREE)

    def test_another_modules_private_header(self):
        for text in ('#include "object/inner.h"\n', '#include "../object/inner.h"\n'):
            self.assert_breaks(rules.includes, "src/storage/a.cc", text, 1, self.TREE)
        self.assert_breaks(
            rules.includes, "tests/storage/a_test.cc", '#include "object/inner.h"\n', 1, self.TREE
        )
        self.assert_keeps(
            rules.includes, "src/object/a.cc", '#include "object/inner.h"\n', self.TREE
        )
        self.assert_keeps(rules.includes, "src/object/a.cc", '#include "inner.h"\n', self.TREE)
        self.assert_keeps(
            rules.includes, "tests/object/a_test.cc", '#include "object/inner.h"\n', self.TREE
        )

    def test_folders_of_a_module(self):
        tree = {
            "src/dispatch/listeners/low.h": HEADER,
            "src/dispatch/transactions/high.h": HEADER,
            "include/quorate/dispatch/transactions/door.h": HEADER,
            "src/dispatch/above.h": HEADER,
        }
        down, up = '#include "dispatch/listeners/low.h"\n', '#include "dispatch/transactions/high.h"\n'
        door, above = '#include "quorate/dispatch/transactions/door.h"\n', '#include "dispatch/above.h"\n'
        for path in ("src/dispatch/transactions/a.cc", "src/dispatch/transactions/b.cc", "src/dispatch/a.cc"):
            self.assert_keeps(rules.includes, path, down + up + door, tree)
        for text in (up, door, above):
            self.assert_breaks(rules.includes, "src/dispatch/messages/a.cc", text, 1, tree)
        self.assert_keeps(rules.includes, "tests/redis/a_test.cc", up + above, tree)

    def test_a_public_header_includes_a_private_one(self):
        self.assert_breaks(
            rules.includes,
            "include/quorate/object/a.h",
            '#include "object/inner.h"\n',
            1,
            self.TREE,
        )

    def test_only_commands_and_the_assembly_see_all_services(self):
        tree = {**self.TREE, rules.SHARD_ENGINE_HEADER: ""}
        text = '#include "quorate/engine/shard_engine.h"\n'
        self.assert_breaks(rules.includes, "src/psync/master/a.cc", text, 1, tree)
        self.assert_keeps(rules.includes, "src/commands/admin/a.cc", text, tree)

    def test_production_code_includes_a_test(self):
        self.assert_breaks(
            rules.includes, "src/object/a.cc", '#include "scenarios/disk.h"\n', 1, self.TREE
        )
        self.assert_keeps(
            rules.includes, "tests/object/a_test.cc", '#include "scenarios/disk.h"\n', self.TREE
        )

    def test_the_simulator_may_reach_everything(self):
        self.assert_keeps(
            rules.includes, "tests/scenarios/a.cc", '#include "server/inner.h"\n', self.TREE
        )

    def test_a_quoted_header_that_is_not_ours(self):
        self.assert_breaks(rules.includes, "src/runtime/a.cc", '#include "uv.h"\n')
        self.assert_breaks(rules.includes, "src/runtime/a.cc", '#include "quorate/object/gone.h"\n')

    def test_reserved_headers(self):
        for header, owner in (
            ("uv.h", "runtime"),
            ("openssl/evp.h", "runtime"),
            ("lmdb.h", "storage"),
            ("sys/socket.h", "runtime"),
            ("netinet/in.h", "runtime"),
            ("sys/random.h", "runtime"),
        ):
            for module in rules.DIRECTLY_BELOW:
                for path in (f"src/{module}/a.cc", f"include/quorate/{module}/a.h"):
                    with self.subTest(header=header, path=path):
                        check = self.assert_keeps if module == owner else self.assert_breaks
                        check(rules.includes, path, f"#include <{header}>\n")

    def test_an_include_in_a_comment_is_none(self):
        self.assert_keeps(rules.includes, "src/object/a.cc", "// #include <uv.h>\n")


class SystemCalls(RuleTest):
    CALLS = (
        "std::chrono::steady_clock::now()",
        "using C = std::chrono::system_clock;",
        "high_resolution_clock::now()",
        "time(nullptr)",
        "std::time(NULL)",
        "::time(0)",
        "x = time(&now)",
        "gettimeofday(&tv, nullptr)",
        "clock_gettime(CLOCK_REALTIME, &ts)",
        "std::random_device device;",
        "x = rand();",
        "std::rand()",
        "x = 3 * rand()",
        "return rand()",
        "srand(1)",
        "random()",
        "getrandom(p, 8, 0)",
        "::socket(a, b, c)",
        "socket(AF_INET, SOCK_STREAM, 0)",
        "::connect(fd, a, b)",
        "::send(fd, p, n, 0)",
        "getaddrinfo(a, b, c, d)",
        "std::this_thread::sleep_for(x)",
        "usleep(10)",
    )
    HARMLESS = (
        "clock.time()",
        "clock->time(nullptr)",
        "Clock::time(0)",
        "Hlc time(Source source);",
        "const auto time = 0;",
        "random.below(8)",
        "source.rand()",
        "std::uint64_t rand() const;",
        "// time(nullptr)",
        'log("rand()");',
        "peer.send(frame)",
        "transport->connect(peer)",
        "Peer::connect(node)",
        "expire_time(0)",
        "std::mt19937 engine;",
        "std::chrono::milliseconds(5)",
        "stream.socket()",
        "at_random()",
        "Random random();",
        "runtime::Random& random() { return random_; }",
        "Ref<Random> random();",
    )

    def test_above_runtime(self):
        for call in self.CALLS:
            for path in ("src/object/a.cc", "include/quorate/server/a.h", "src/dispatch/a.h"):
                with self.subTest(call=call, path=path):
                    self.assert_breaks(rules.system_calls, path, f"\n  {call};\n", 2)

    def test_runtime_and_tests_may(self):
        for call in self.CALLS:
            for path in (
                "src/runtime/a.cc",
                "include/quorate/runtime/a.h",
                "tests/object/a_test.cc",
            ):
                with self.subTest(call=call, path=path):
                    self.assert_keeps(rules.system_calls, path, f"{call};\n")

    def test_a_bare_prefetch(self):
        call = "__builtin_prefetch(at);\n"
        self.assert_breaks(rules.prefetches, "src/search/a.cc", call)
        self.assert_keeps(rules.prefetches, "include/quorate/runtime/prefetch.h", call)

    def test_names_that_only_look_alike(self):
        for call in self.HARMLESS:
            with self.subTest(call):
                self.assert_keeps(rules.system_calls, "src/object/a.cc", f"  {call}\n")


class Cycles(RuleTest):
    TREE = {
        "include/quorate/session/a.h": HEADER,
        "src/session/a.cc": '#include "quorate/session/a.h"\n#include "session/b.h"\n',
        "src/session/b.h": HEADER,
    }

    def test_two_classes_that_include_each_other(self):
        files = {**self.TREE, "src/session/b.cc": '#include "quorate/session/a.h"\n'}
        self.assertEqual(self.found(rules.cycles, files), [("src/session", 1)])

    def test_one_direction(self):
        self.assert_keeps(rules.cycles, "src/session/b.cc", '#include "session/b.h"\n', self.TREE)


class ConditionalAwaits(RuleTest):
    def test_an_operand_that_may_be_skipped(self):
        for statement in (
            "co_await (a ? f(std::move(v)) : g(std::move(v)));",
            "if (!a || !co_await f(v) || g(v)) co_return;",
            "if (a) b = b && co_await f();",
        ):
            with self.subTest(statement):
                self.assert_breaks(rules.conditional_awaits, "src/dispatch/a.cc", statement)

    def test_a_statement_that_may_be_skipped(self):
        self.assert_keeps(rules.conditional_awaits, "src/dispatch/a.cc", "if (a && f(b)) c = co_await g();")


class Lengths(RuleTest):
    def test_a_file_over_the_limit(self):
        for path in (
            "src/dispatch/a.cc",
            "include/quorate/dispatch/a.h",
            "tests/redis/a_test.cc",
            "tests/layout/a.py",
            "redis-compat/a.py",
            "cmake/A.cmake",
        ):
            with self.subTest(path):
                self.assert_breaks(rules.file_length, path, lines(601), 601)
                self.assert_keeps(rules.file_length, path, lines(600))

    def test_comments_do_not_count_in_a_file(self):
        for path, comment in (
            ("src/dispatch/a.cc", "  // A comment.\n/* And\n another. */\n"),
            ("src/http/page/a.mjs", "// A comment.\n"),
            ("redis-compat/a.py", '"""A\ndocstring."""\n# A comment.\n'),
            ("cmake/A.cmake", "# A comment.\n"),
        ):
            with self.subTest(path):
                self.assert_keeps(rules.file_length, path, comment + lines(600, "f()"))
                self.assert_breaks(rules.file_length, path, comment + lines(601, "f()"), 601 + comment.count("\n"))

    def test_directives_and_code_with_a_comment_count(self):
        for line in ("#include <map>", "int x;  // A comment."):
            self.assert_breaks(rules.file_length, "src/dispatch/a.cc", lines(601, line), 601)

    def test_comments_do_not_count_in_a_function(self):
        begin = "void f() {\n" + lines(30, "  // A comment.")
        self.assert_keeps(rules.function_length, "src/dispatch/a.cc", begin + lines(68) + "}\n")
        self.assert_breaks(rules.function_length, "src/dispatch/a.cc", begin + lines(69) + "}\n")

    def test_a_script_without_an_ending(self):
        self.assert_breaks(rules.file_length, "scripts/run", "#!/bin/sh\n" + lines(600, ":"), 601)

    def test_data_may_be_long(self):
        self.assert_keeps(rules.file_length, "redis-compat/replies.json", lines(601, "{}"))

    def test_a_function_over_the_limit(self):
        for path in ("src/dispatch/a.cc", "include/quorate/dispatch/a.h", "tests/redis/a_test.cc"):
            with self.subTest(path):
                self.assert_breaks(
                    rules.function_length, path, "\nvoid f() {\n" + lines(69) + "}\n", 2
                )
                self.assert_keeps(rules.function_length, path, "\nvoid f() {\n" + lines(68) + "}\n")

    def test_a_method_over_the_limit(self):
        text = "namespace a {\nclass B {\n void f() {\n" + lines(69) + " }\n};\n}\n"
        self.assert_breaks(rules.function_length, "src/dispatch/a.cc", text, 3)

    def test_a_long_table_is_no_function(self):
        self.assert_keeps(
            rules.function_length,
            "src/dispatch/a.cc",
            "const int kAll[] = {\n" + lines(200, "1,") + "};\n",
        )

    def test_a_file_that_cannot_be_measured(self):
        self.assert_breaks(rules.function_length, "src/dispatch/a.cc", "void f() {\n")


class ClassSizes(RuleTest):
    @staticmethod
    def class_with(methods, more=""):
        return "\nclass A {\n" + lines(methods, "void f();") + more + "};\n"

    def test_a_class_over_the_limit(self):
        for path in ("src/dispatch/a.cc", "include/quorate/dispatch/a.h"):
            with self.subTest(path):
                self.assert_breaks(rules.class_size, path, self.class_with(81), 2)
                self.assert_keeps(rules.class_size, path, self.class_with(80))
        self.assertIn(rules.class_size, rules.ALL)

    def test_a_nested_class_counts_by_itself(self):
        self.assert_keeps(rules.class_size, "src/dispatch/a.h", self.class_with(80, self.class_with(80)))
        self.assert_breaks(rules.class_size, "src/dispatch/a.h", self.class_with(0, self.class_with(81)), 4)

    def test_tests_and_namespaces_have_no_limit(self):
        self.assert_keeps(rules.class_size, "tests/scenarios/a.h", self.class_with(81))
        self.assert_keeps(rules.class_size, "src/dispatch/a.h", "namespace a {\n" + lines(81, "void f();") + "}\n")


class Texts(RuleTest):
    WORDS = ("TO" + "DO", "FIX" + "ME", "X" * 3, "HA" + "CK")

    def test_unfinished_work(self):
        for word in self.WORDS:
            for path in ("src/dispatch/a.cc", "README.md", "scripts/run", "tests/redis/a_test.cc"):
                with self.subTest(word=word, path=path):
                    self.assert_breaks(rules.unfinished, path, f"a\n// {word}: later\n", 2)

    def test_words_that_contain_them(self):
        self.assert_keeps(
            rules.unfinished, "scripts/run", "mktemp -d a." + "X" * 6 + "\n// hackney\n"
        )

    def test_a_public_header_without_its_comment(self):
        self.assert_breaks(
            rules.header_shape, "include/quorate/dispatch/a.h", "#pragma once\n// Late.\n"
        )
        self.assert_keeps(rules.header_shape, "include/quorate/dispatch/a.h", HEADER)
        self.assert_keeps(rules.header_shape, "src/dispatch/a.h", "#pragma once\n")

    def test_a_header_without_its_guard(self):
        self.assert_breaks(rules.header_shape, "src/dispatch/a.h", "// Fine.\nint x;\n")


class Mutants(RuleTest):
    ENUMERATION = "enum class Mutant : uint8_t {\n  none,  // a, b\n  gap,\n  hashes_collide,\n};\n"

    def found_with(self, test, path="tests/scenarios/a_test.cc"):
        return self.found(rules.mutants, {rules.MUTANTS_HEADER: self.ENUMERATION, path: test})

    def test_a_mutant_that_no_test_expects_to_be_caught(self):
        for test in (
            "",
            "TEST(Mutants, A) {\n  // expect_caught(Mutant::gap, run, 1);\n}\n",
            'TEST(Mutants, A) { print("Mutant::gap"); }\n',
            "TEST(Mutants, A) { expect_caught(Mutant::gap_accepted, run, 1); }\n",
            "TEST(Mutants, A) {\n  expect_nothing(\n      runtime::Mutant::gap, run, 1);\n}\n",
            "TEST(Mutants, DISABLED_A) { expect_caught(Mutant::gap, run, 1); }\n",
            "TEST(Other, A) { expect_caught(Mutant::gap, run, 1); }\n",
            "TEST(Mutants, A) {}\nvoid unused() { expect_caught(Mutant::gap, run, 1); }\n",
        ):
            with self.subTest(test):
                self.assertEqual(self.found_with(test), [(rules.MUTANTS_HEADER, 3)])

    def test_only_tests_count(self):
        test = "TEST(Mutants, A) { expect_caught(Mutant::gap, run, 1); }\n"
        self.assertEqual(self.found_with(test, "src/object/a.cc"), [(rules.MUTANTS_HEADER, 3)])

    def test_a_mutant_with_a_test(self):
        for test in (
            "TEST(Mutants, A) { expect_caught(Mutant::gap, run, 1); }\n",
            "TEST_F(PullMutants, A) {\n  { prepare(); }\n  selected_mutant = runtime::Mutant::gap;\n}\n",
        ):
            with self.subTest(test):
                self.assertEqual(self.found_with(test), [])

    def test_a_header_without_the_enumeration(self):
        self.assert_breaks(rules.mutants, rules.MUTANTS_HEADER, "enum class Bug { gap };\n")

    def test_the_repository_has_the_header(self):
        self.assertTrue(os.path.isfile(os.path.join(os.path.dirname(__file__), "../..", rules.MUTANTS_HEADER)))


class WholeTree(unittest.TestCase):
    def read(self, files):
        with tempfile.TemporaryDirectory() as root:
            for path, text in files.items():
                os.makedirs(os.path.dirname(os.path.join(root, path)), exist_ok=True)
                with open(os.path.join(root, path), "w", encoding="utf-8") as file:
                    file.write(text)
            return rules.violations(rules.Tree.read(root))

    def test_every_rule_sees_the_files_on_disk(self):
        long_function = "void f() {\n" + lines(599) + "}\n"
        found = self.read(
            {
                "src/object/utils.h": '#include "quorate/dispatch/a.h"\n' + long_function,
                "src/a.cc": "",
                "src/object/b.cc": "x = rand();  // " + Texts.WORDS[0] + "\n",
                "include/quorate/dispatch/a.h": HEADER,
            }
        )
        for fragment in (
            "no module's place",
            "says nothing",
            "object does not know dispatch",
            "random device",
            "602 lines",
            "f has 601 lines",
            "unfinished work",
            "#pragma once",
        ):
            self.assertTrue(
                any(fragment in violation.message for violation in found), (fragment, found)
            )

    def test_a_clean_tree_has_no_violation(self):
        self.assertEqual(
            self.read(
                {
                    "include/quorate/object/a.h": HEADER,
                    "src/object/a.cc": '#include "quorate/object/a.h"\n\nint f() { return 1; }\n',
                }
            ),
            [],
        )

    def test_what_others_install_or_build_is_not_read(self):
        self.assertEqual(
            self.read(
                {
                    "redis-compat/node_modules/x/utils.js": lines(700),
                    "tests/fuzz/corpus/resp/a.py": lines(700),
                }
            ),
            [],
        )


if __name__ == "__main__":
    unittest.main()
