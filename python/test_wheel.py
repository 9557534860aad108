"""Run by the tests of the program, and by scripts/try-wheel with the wheel installed."""

import pathlib
import re
import tempfile
import unittest

from shakedown_judge import Recorder, check


class Wheel(unittest.TestCase):
    def test_the_example_of_the_manual_passes(self):
        manual = (pathlib.Path(__file__).parent / "../docs/your-tests.md").read_text(encoding="utf-8")
        exec(re.search("```python\n(.*?)```", manual, re.S)[1], {})

    def test_a_failed_write_must_not_be_read_and_an_unknown_one_may(self):
        def record(fails):
            recorder = Recorder()
            client = recorder.client()
            with client.call("write", "größe", 1):
                pass
            with self.assertRaises(TimeoutError), client.call("write", "größe", 2) as call:
                if fails:
                    call.fail()
                raise TimeoutError
            with client.call("read", "größe") as call:
                call.result = 2
            return recorder

        record(fails=False).assert_valid("register")
        with tempfile.NamedTemporaryFile() as page:
            with self.assertRaisesRegex(AssertionError, "key größe is not linearizable"):
                record(fails=True).assert_valid("register", page=page.name)
            self.assertIn(b"<svg", page.read())

    def test_transactions_are_judged_as_a_stream(self):
        recorder = Recorder()
        for steps in [["w", "x", 1], ["r", "commit-ts", 1]], [["r", "x", None], ["r", "commit-ts", 2]]:
            with recorder.client().call("txn", value=steps) as call:
                call.result = steps
        self.assertEqual(check(recorder.events, "timestamped", options=["--stream"])["valid"], "invalid")

    def test_mistakes_are_named_and_do_not_pass(self):
        self.assertRaisesRegex(AssertionError, "no operations", Recorder().assert_valid, "register")
        self.assertRaisesRegex(ValueError, "unknown model", check, [], "regsiter")
        self.assertRaisesRegex(ValueError, "-absent.jsonl", check, "-absent.jsonl", "register")


if __name__ == "__main__":
    unittest.main()
