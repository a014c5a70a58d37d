"""The comparison must see each kind of break, and must not see what is allowed."""

from __future__ import annotations

import random
import tempfile
import unittest
from pathlib import Path

import facts
import judge
import recordings
import script
from request import Request
from script import Step


def json_differences(old: bytes, new: bytes) -> list[str]:
    return judge.differences(facts.of_output(old), facts.of_output(new))


class Rules(unittest.TestCase):
    def test_fields_may_be_added_and_volatile_values_may_change(self) -> None:
        old = b'{"size":1,"revision":7,"time":"2026-01-02T03:04:05Z"}'
        new = b'{"new":[1],"size":1,"revision":9,"time":"2027-01-01T00:00:00Z"}'
        self.assertEqual(json_differences(old, new), [])

    def test_a_field_may_not_vanish_or_change(self) -> None:
        old = b'{"size":1,"revision":7,"keys":["a"]}'
        for new in (
            b'{"revision":7,"keys":["a"]}',
            b'{"size":2,"revision":7,"keys":["a"]}',
            b'{"size":"1","revision":7,"keys":["a"]}',
            b'{"size":1,"revision":"7","keys":["a"]}',
            b'{"size":1,"revision":7,"keys":["a","b"]}',
        ):
            self.assertEqual(len(json_differences(old, new)), 1, new)

    def test_a_column_may_be_added_only_at_the_end(self) -> None:
        old = facts.of_table(b"NAME  ROLE\nn1  leader\n")
        self.assertEqual(judge.differences(old, facts.of_table(b"NAME  ROLE  AGE\nn1  leader  3\n")), [])
        self.assertNotEqual(judge.differences(old, facts.of_table(b"NAME  AGE  ROLE\nn1  3  leader\n")), [])

    def test_only_the_old_version_may_lack_something(self) -> None:
        steps = [[Step("a", "http", ""), Step("b", "http", "")]]
        has = {"a": {"status": "200"}, "b": {"status": "200"}}
        for lacks in ({}, {"a": {"status": "501"}, "b": {"status": "404"}}):
            self.assertEqual(judge.compare(steps, lacks, has), judge.Comparison(0, 2, []))
            self.assertEqual(len(judge.compare(steps, has, lacks).differences), 2)

    def test_only_the_versions_changed_behaviour_counts(self) -> None:
        changelog = "\n## 2\n\n### Changed behaviour\n\n- one\n  two\n\n### Fixed\n\n- three\n\n## 1\n\n- four\n"
        cases = [("2", "one two"), ("2", "three"), ("2", "four"), ("1", "one two")]
        found = [judge.Intended(version, "", "", words).is_in(changelog) for version, words in cases]
        self.assertEqual(found, [True, False, False, False])

    def test_a_recorded_body_is_replayed_unchanged(self) -> None:
        for seed in range(200):
            chance = random.Random(seed)
            runs = [bytes([chance.choice(b"{}*%'\n\xff a1")]) * chance.choice([1, 1, 15, 16, 99]) for _ in range(20)]
            request = Request("PUT", "/a?b=", {"c": "d: e=f"}, {"as": "all"}, b"".join(runs))
            self.assertEqual(Request.parse(request.line()), request, seed)

    def test_a_recording_is_refused_once_its_script_or_observer_has_changed(self) -> None:
        recording = {"step": {"exit": "0"}}
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            path, observer = folder / "script.txt", folder / "observe.py"
            for changed in (path, observer):
                for file in (path, observer):
                    file.write_text("before")
                recordings.save(path, "1", recording, folder, [observer])
                self.assertEqual(recordings.load(path, "1", folder, [observer]), recording)
                self.assertRaises(recordings.Outdated, recordings.load, path, "2", folder, [observer])

                changed.write_text("after")
                self.assertRaises(recordings.Outdated, recordings.load, path, "1", folder, [observer])

            recordings.file_of(path, folder).write_bytes(b"")
            self.assertRaises(recordings.Outdated, recordings.load, path, "1", folder, [observer])

    def test_the_hash_covers_every_module_of_the_observer(self) -> None:
        modules = {file.stem: file for file in recordings.OBSERVER if file.suffix == ".py"}
        local = {file.stem for file in (script.ROOT / "comparison").glob("*.py")}
        for file in modules.values():
            imported = {line.split()[1] for line in file.read_text().splitlines() if line.startswith(("import ", "from "))}
            self.assertLessEqual(imported & local, modules.keys(), file.name)
