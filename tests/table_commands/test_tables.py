"""Tests `conclave room table`."""

import json
import subprocess
import unittest
from pathlib import Path

from commands import Refused, column, command, room


class Tables(unittest.TestCase):
    def test_saved_sheet_goes_in_and_comes_out_in_every_format(self):
        text = "Prices;;\r\n;;\r\nzip;name;price\r\n01067;=Zoë;1.234,50\r\n"
        Path("sheet.CSV").write_bytes(text.encode("cp1252"))
        with self.assertRaisesRegex(Refused, "line 4 .*encoding"):
            room("table import lab sheet sheet.CSV")
        room("table import lab sheet sheet.CSV --format csv;encoding=windows-1252")
        for extension, options in (("csv", "--format csv;apostrophes=remove"), ("jsonl", ""), ("parquet", "")):
            room(f"table export lab sheet --to out.{extension}")
            room(f"table import lab copy out.{extension} --replace {options}")
            self.assertEqual(room("table search lab copy"), [{"zip": "01067", "name": "=Zoë", "price": 1234.5}])
        self.assertIn(b",'=Zo", Path("out.csv").read_bytes())
        with self.assertRaisesRegex(Refused, "line 2 .*apostrophes=remove"):
            room("table import lab copy out.csv --replace")
        with self.assertRaisesRegex(Refused, "exists"):
            room("table export lab sheet --to out.csv")

    def test_file_larger_than_a_message_passes_both_ways(self):
        Path("big.csv").write_text("n,text\n" + "".join(f"{n},{'e' * 20_000}\n" for n in range(220)))
        room("table import lab big big.csv")
        self.assertEqual(room("table query lab 'SELECT * FROM big ORDER BY n' --to back.csv"), {"rows": 220})
        self.assertTrue(Path("back.csv").read_bytes() == Path("big.csv").read_bytes())

    def test_rows_are_changed_searched_and_restored(self):
        room("table create lab pets id=int name=text place=vector(2) seen=timestamp")
        rows = 'id,name,place\n1,Rex,"[0,1]"\n2,Tom,"[1,0]"\n'
        first = room("table import lab pets - --format csv", rows)["version"]
        room("table import lab pets - --format jsonl --merge-on id", '{"id": 2, "name": "Tim"}')
        room("table update lab pets --where id=1 --set id=id+2")
        room("table index lab pets name --kind text")
        room("table index lab pets place --kind vector --metric cosine")
        self.assertEqual(column("id", "table search lab pets --text tim"), [2])
        self.assertEqual(column("id", "table search lab pets --vector [0,9] --limit 1"), [3])
        self.assertEqual(column("name", "table query lab 'SELECT * FROM pets WHERE id = $n' --param n=3"), ["Rex"])
        room("table drop-index lab pets name_idx")
        room("table alter lab pets --drop seen --rename name=pet --compute twice=id*2")
        self.assertEqual(column("column", "table get lab pets"), ["id", "pet", "place", "twice"])
        self.assertIn(first, column("version", "table versions lab pets"))
        room(f"table restore lab pets {first}")
        self.assertCountEqual(column("name", "table search lab pets"), ["Rex", "Tom"])
        self.assertEqual(room("table optimize lab pets"), {"removed_versions": 0})
        room("table rename lab pets animals")
        room("table drop lab animals")
        self.assertFalse({"pets", "animals"} & set(column("name", "table list lab")))

    def test_watch_sees_a_change_and_a_branch_does_not(self):
        room("table import lab team/log - --format csv", "n\n1\n")
        room("table branch create lab draft --namespace team")
        with subprocess.Popen(["timeout", "60", *command("table watch lab team/log")], stdout=subprocess.PIPE) as watch:
            try:
                self.assertEqual(json.loads(watch.stdout.readline())["row"], {"n": 1})
                room("table delete lab team/log --where true")
                self.assertEqual(json.loads(watch.stdout.readline())["change"], "deleted")
            finally:
                watch.terminate()
        self.assertEqual(column("n", "table search lab team/log --branch draft"), [1])
        self.assertEqual(column("branch", "table branch list lab --namespace team"), ["draft"])
        self.assertTrue(room("table branch delete lab draft --namespace team")["deleted"])
