"""The check for types that share a name, on made-up sources."""

import os
import pathlib
import tempfile
import unittest

from tests.layering import rules, type_names


def names(text):
    return [name for name, _ in type_names.cc_types(text)]


def clashes(files):
    root = pathlib.Path(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))
    for path, text in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(text, encoding="utf-8")
    return type_names.clashes(rules.Tree(str(root)))


class TypeNamesTest(unittest.TestCase):
    def test_finds_every_form_of_definition(self):
        forms = {
            "struct A {};": "A",
            "struct IO final {};": "IO",
            "class A final : public b::B<C, D>,\n private E {};": "A",
            "union A {};": "A",
            "enum A { kA };": "A",
            "enum class A : uint8_t { kA };": "A",
            "template <class T, class U = int>\nclass A {};": "A",
            "template <>\nstruct A<float> {};": "A<float>",
            "struct [[nodiscard]] alignas(64) A {};": "A",
            "class EXPORTED A {};": "A",
            "struct A::Impl {};": "A::Impl",
            "typedef struct A {} B;": "A",
            'extern "C" { struct A {}; }': "A",
            "namespace a::b { inline namespace c { struct A {}; } }": "a::b::c::A",
        }
        for text, name in forms.items():
            with self.subTest(text):
                self.assertEqual(names(text), [name])

    def test_passes_over_what_cannot_clash(self):
        for text in [
            "struct A; enum class B : int;",
            "namespace a { namespace { namespace b { struct A {}; } } }",
            "void F() { struct A {}; }",
            "template <class T> void F(struct stat* s) {}",
            "template <class T> T F(T) {}",
            "struct stat status {};",
            "struct { int a; } unnamed;",
            "// struct A {};\n/* struct B {\n}; */",
            'auto a = "struct A {};", b = R"x(\n" struct B {}; )" )x";',
            "#define M(x) \\\n  struct x {};",
        ]:
            with self.subTest(text):
                self.assertEqual(names(text), [])

    def test_braces_in_literals_leave_the_scope_alone(self):
        text = (
            "namespace a { char b = '}', c = '\\'', d = '\"', e = '\\\\', f = '{';\n"
            "int g = 3'000'000; struct A { struct B {}; }; int h = 1'000; }\nstruct C {};"
        )
        self.assertEqual(list(type_names.cc_types(text)), [("a::A", 2), ("C", 3)])

    def test_names_both_places(self):
        self.assertEqual(
            clashes(
                {
                    "core/a.h": "namespace s {\nstruct Work {};\n}",
                    "optim/b.cc": "namespace s {\n\nenum Work {};\n}",
                    "optim/c.cc": "namespace s { namespace { struct Work {}; } }",
                    "optim/d.cc": "namespace s::other { struct Work {}; }",
                }
            ),
            [
                "core/a.h:2: s::Work is also defined at optim/b.cc:3; rename one, or move it into "
                "an anonymous namespace"
            ],
        )

    def test_messages_are_types_too(self):
        proto = 'package s.t;\nmessage A {\n  enum B { C = 0; }\n  int32 d = 1 [(r) = {e: "}"}];\n}'
        found = clashes(
            {
                "core/a.proto": proto,
                "core/b.h": "namespace s::t { struct A {}; struct A_B {}; struct B {}; }",
            }
        )
        self.assertEqual(
            [problem.split(" is ")[0] for problem in found],
            ["core/a.proto:2: s::t::A", "core/a.proto:3: s::t::A_B"],
        )

    def test_alternatives_in_one_file_are_one_type(self):
        text = "#if X\nstruct A {};\n#else\nstruct A { int a; };\n#endif"
        self.assertEqual(clashes({"core/a.h": text}), [])


if __name__ == "__main__":
    unittest.main()
