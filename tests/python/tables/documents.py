import io
import zipfile

import pytest

import conclave.blocking
from conclave import errors

PAGE = """<!doctype html><meta charset="windows-1251"><style>p { color: red }</style><script>hidden()</script>
<p>the caf&eacute; has <b>чай</b></p>""".encode("cp1251")


def pdf(text, filled="", font="<</Type/Font/Subtype/Type1/BaseFont/Helvetica>>"):
    content = f"BT /F 12 Tf 20 700 Td ({text}) Tj ET"
    objects = [
        "<</Type/Catalog/Pages 2 0 R>>",
        "<</Type/Pages/Kids[3 0 R]/Count 1>>",
        "<</Type/Page/Parent 2 0 R/MediaBox[0 0 600 800]/Contents 4 0 R/Resources<</Font<</F 5 0 R>>>>>>",
        f"<</Length {len(content)}>>\nstream\n{content}\nendstream",
        font,
        f"<</FT/Tx/T(applicant)/V({filled})>>",
    ]
    body, index = "%PDF-1.4\n", "xref\n0 7\n0000000000 65535 f \n"
    for number, definition in enumerate(objects, start=1):
        index += f"{len(body):010} 00000 n \n"
        body += f"{number} 0 obj\n{definition}\nendobj\n"
    return f"{body}{index}trailer\n<</Size 7/Root 1 0 R>>\nstartxref\n{len(body)}\n%%EOF".encode()


def docx(*paragraphs):
    schemas, file = "http://schemas.openxmlformats.org", io.BytesIO()
    body = "".join(f"<w:p><w:r><w:t>{text}</w:t></w:r></w:p>" for text in paragraphs)
    main = "application/vnd.openxmlformats-officedocument.wordprocessingml.document.main+xml"
    link = f'Id="a" Type="{schemas}/officeDocument/2006/relationships/officeDocument" Target="word/document.xml"'
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as archive:
        override = f'<Override PartName="/word/document.xml" ContentType="{main}"/>'
        archive.writestr("[Content_Types].xml", f"<Types>{override}</Types>")
        archive.writestr("_rels/.rels", f"<Relationships><Relationship {link}/></Relationships>")
        start = f'<w:document xmlns:w="{schemas}/wordprocessingml/2006/main">'
        archive.writestr("word/document.xml", f"{start}<w:body>{body}</w:body></w:document>")
    return file.getvalue()


def packed(files):
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return file.getvalue()


def passages(memory):
    return [record["context"] for record in memory.records() if "context" in record]


class TestDocuments:
    def test_folder_gives_its_readable_text_and_loses_its_deleted_files(self, served, room):
        readable = {"a.pdf": pdf("tides", "ada"), "b.docx": docx("salt &amp; sand", "wind"), "c": PAGE}
        others = {"cut.pdf": pdf("x")[:90], "scan.pdf": pdf(""), "cut.docx": docx("x")[:40], "tool": b"\x7fELF\0\xff"}
        for name, content in (readable | others).items():
            room.files.write(f"docs/{name}", content)
        memory = room.memory("m", create=True)
        assert set(memory.ingest_files("docs").skipped_files) == {f"docs/{name}" for name in others}
        assert passages(memory) == ["tides", "applicant: ada", "salt & sand", "wind", "the café has чай"]
        with pytest.raises(errors.FieldInvalid, match="may be a scan"):
            memory.ingest_files("docs/scan.pdf")

        token = served.sh("conclave token create --name bob --room $ROOM --scope memory --scope files.read=docs/c")
        with conclave.blocking.connect(served.address, token) as narrow:
            narrow.room(room.name).memory("m").ingest_files("docs")
        assert len(passages(memory)) == 5
        for deleted, left in [(["a.pdf", "c", *others], ["salt & sand", "wind"]), (["b.docx"], [])]:
            for name in deleted:
                room.files.delete(f"docs/{name}")
            memory.ingest_files("docs")
            assert passages(memory) == left

    def test_pdf_keeps_superscripts_and_empty_cells_apart(self, room):
        table = "a) Tj 60 0 Td (b) Tj 60 0 Td (c) Tj -120 -20 Td (d) Tj 120 0 Td (e"
        room.files.write("a.pdf", pdf(f"10) Tj 5 Ts (6) Tj 0 Ts 0 -40 Td ({table}"))
        memory = room.memory("m", create=True)
        memory.ingest_files("a.pdf")
        assert passages(memory) == ["10^6", f"a{'b':>10}{'c':>10}\nd{'e':>20}"]

    def test_pdf_that_lacks_its_font_keeps_its_words_whole(self, room):
        font = f"<</Type/Font/Subtype/TrueType/BaseFont/Tahoma/FirstChar 32/LastChar 122/Widths[{'400 ' * 91}]>>"
        room.files.write("a.pdf", pdf("summer wind", font=font))
        memory = room.memory("m", create=True)
        memory.ingest_files("a.pdf")
        assert passages(memory) == ["summer wind"]

    def test_pdf_gives_the_words_that_a_reader_sees(self, room):
        names = "/uni05DD/uni05D5/uni05DC/uni05E9/meaningless/fi"
        font = f"<</Type/Font/Subtype/Type1/BaseFont/Helvetica/FirstChar 1/LastChar 122/Widths[{'500 ' * 122}]"
        font += f"/Encoding<</Differences[1{names}]>>>>"
        lines = ["a re-", r"fund is \6nal\5", r"\1\2\3\4", "bold) Tj 0.2 0 Td (bold"]
        room.files.write("a.pdf", pdf(") Tj 0 -14 Td (".join(lines), font=font))
        memory = room.memory("m", create=True)
        memory.ingest_files("a.pdf")
        assert passages(memory) == ["a refund is final\nשלום\nbold"]

    def test_open_document_book_and_mail_are_read_and_rtf_is_refused(self, room):
        text = "<text:p>salt<text:s/>&amp; sand<office:annotation><text:p>no</text:p></office:annotation></text:p>"
        package = """<package xmlns="http://www.idpf.org/2007/opf" version="3.0"><metadata></metadata><manifest>
            <item id="a" href="a.xhtml" media-type="application/xhtml+xml"/></manifest>
            <spine><itemref idref="a"/></spine></package>"""
        root = '<rootfile full-path="book.opf" media-type="application/oebps-package+xml"/>'
        book = {"META-INF/container.xml": f"<container><rootfiles>{root}</rootfiles></container>", "book.opf": package}
        files = {
            "a.odt": packed({"content.xml": f"<office:text>{text}</office:text>"}),
            "b.epub": packed(book | {"a.xhtml": "<html><head><title/></head><body><p>wind</p></body></html>"}),
            "c.eml": b"Subject: tides\r\nContent-Transfer-Encoding: base64\r\n\r\naGlnaA==",
            "d.rtf": rb"{\rtf1 low}",
        }
        for name, content in files.items():
            room.files.write(f"docs/{name}", content)
        memory = room.memory("m", create=True)
        assert list(memory.ingest_files("docs").skipped_files) == ["docs/d.rtf"]
        assert passages(memory) == ["salt & sand", "wind", "Subject: tides", "high"]

    def test_commands_ingest_a_local_document_and_filter_and_forget_it(self, served, room):
        sh, memory = served.sh, room.memory("m", create=True)
        (sh.folder / "a.pdf").write_bytes(pdf("high tides"))
        memory.ingest("low tides")
        sh("conclave room memory ingest $ROOM m --file a.pdf --source book --metadata a=b --at 2020-01-01T00:00:00Z")
        for only in ["--source book", "--metadata a=b", "--before 2021-01-01T00:00:00Z"]:
            [found] = sh.json(f"conclave room memory recall $ROOM m tides {only}")
            assert found["context"] == "high tides"
        assert sh.json("conclave room memory sources $ROOM m") == [{"source": "book"}]
        sh("conclave room memory forget $ROOM m --source book")
        assert passages(memory) == ["low tides"]
