//! Dates, amounts and error cells, workbooks, archives, and the report of an import.

use std::io::Cursor;

use conclave_proto::v1::ImportReport;
use flate2::Compression;
use flate2::write::GzEncoder;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::*;

/// Returns the values of a column `a` with these cells, and the column's note.
fn column(format: &str, cells: &str) -> (String, String) {
    let text = format!("a;b\n{};x\n", cells.replace('|', ";x\n"));
    let rows = read(format, &text).replace("{\"a\":", "").replace(",\"b\":\"x\"}", "").replace('\n', " ");
    (rows, report(format, text.as_bytes()).columns.swap_remove(0).note)
}

fn report(format: &str, content: &[u8]) -> ImportReport {
    let (mut file, mut report) = (tempfile::tempfile().unwrap(), ImportReport::default());
    file.write_all(content).and_then(|()| file.rewind()).unwrap();
    drop(decode(format, file, &Schema::empty(), Omitted::Null, &mut report).unwrap());
    report
}

fn zip(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in files {
        archive.start_file(*name, SimpleFileOptions::default()).unwrap();
        archive.write_all(content).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

fn gzip(content: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(content).and_then(|()| encoder.finish()).unwrap()
}

/// Writes a workbook with the sheets `S0` and `S1`. A cell with the style 1 is a date.
fn xlsx(sheets: [&str; 2]) -> Vec<u8> {
    let [first, second] = sheets.map(|rows| format!("<worksheet><sheetData>{rows}</sheetData></worksheet>"));
    let kind = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
    let link =
        |id: &str, to: &str, name: &str| format!(r#"<Relationship Id="{id}" Type="{kind}/{name}" Target="{to}"/>"#);
    let links =
        [0, 1].map(|sheet| link(&format!("r{sheet}"), &format!("worksheets/{sheet}.xml"), "worksheet")).concat();
    let list = r#"<sheet name="S0" r:id="r0"/><sheet name="S1" r:id="r1"/>"#;
    zip(&[
        (
            "_rels/.rels",
            format!("<Relationships>{}</Relationships>", link("a", "xl/workbook.xml", "officeDocument")).as_bytes(),
        ),
        ("xl/workbook.xml", format!(r#"<workbook xmlns:r="{kind}"><sheets>{list}</sheets></workbook>"#).as_bytes()),
        ("xl/_rels/workbook.xml.rels", format!("<Relationships>{links}</Relationships>").as_bytes()),
        ("xl/styles.xml", br#"<styleSheet><cellXfs><xf numFmtId="0"/><xf numFmtId="14"/></cellXfs></styleSheet>"#),
        ("xl/worksheets/0.xml", first.as_bytes()),
        ("xl/worksheets/1.xml", second.as_bytes()),
    ])
}

/// Writes a row from the column B on. A cell that is no XML is text.
fn row(number: usize, cells: &[&str]) -> String {
    let cells = cells.iter().zip('B'..).map(|(cell, column)| match cell.contains('<') {
        true => format!(r#"<c r="{column}{number}" {cell}</c>"#),
        false => format!(r#"<c r="{column}{number}" t="inlineStr"><is><t>{cell}</t></is></c>"#),
    });
    format!(r#"<row r="{number}">{}</row>"#, String::from_iter(cells))
}

#[test]
fn cells_with_one_meaning_convert() {
    for (format, cells, values, note) in [
        ("csv", "23.11.2026|1.3.2026", r#""2026-11-23" "2026-03-01""#, ""),
        ("csv", "1/2/2026|3/14/2026|NA", r#""2026-01-02" "2026-03-14" null"#, "`NA` at line 4 is null"),
        ("csv", "14 Mar 2026|March 5, 2026|2026/3/4", r#""2026-03-14" "2026-03-05" "2026-03-04""#, ""),
        ("csv", "14/3/2026|1/2/2026 2:30 PM", r#""2026-03-14T00:00:00" "2026-02-01T14:30:00""#, ""),
        ("csv;date=mdy", "1/2/29|1.2.30", r#""2029-01-02" "1930-01-02""#, ""),
        ("csv", "$1,250.50|($3)|-$ 0.5|7", "1250.5 -3.0 -0.5 7.0", "amounts are in $"),
        ("csv", "1.250,50 €|-3 €", "1250.5 -3.0", "amounts are in €"),
        ("csv", "5%|12,3 %", "0.05 0.123", "percentages are divided by 100"),
        ("csv", "1|#DIV/0!|#REF!|\\N", "1 null null null", "2 cells such as `#DIV/0!` at line 3 are null"),
        ("csv;null=-", "9.5|-|100", "9.5 null 100.0", ""),
        ("csv", "\\N|\"\\N\"", r#"null "\\N""#, ""),
    ] {
        assert_eq!(column(format, cells), (values.into(), note.into()), "{cells}");
    }
}

#[test]
fn report_names_the_cell_that_made_a_column_text_and_the_option() {
    for (cells, note) in [
        ("9.5|-|100", "`-` at line 3 is text; if it means no value, add `;null=-`"),
        ("1/2/2026|3/4/2026", "`1/2/2026` at line 2 can be several dates; add `;date=dmy`"),
        ("3/14/26", "`3/14/26` at line 2 can be several dates"),
        ("3/14/2026|14/3/2026", "`14/3/2026` at line 3 is unlike"),
        ("$5|6 €", "`6 €` at line 3"),
        ("5|6%", "`6%` at line 3"),
        ("5%|6", "`6` at line 3"),
        ("12|007", "`007` at line 3 is a code"),
    ] {
        let (values, found) = column("csv", cells);
        assert!(found.starts_with(note), "{found}");
        assert_eq!(values.replace('"', ""), cells.replace('|', " "));
    }
    assert_eq!(column("csv", "tea|rice").1, "");
    let mixed = report("jsonl", br#"{"a":1} {"a":null} {"a":"n/a"}"#).columns.swap_remove(0);
    assert_eq!((mixed.data_type.as_str(), mixed.note.contains("record 3")), ("Utf8", true));
}

#[test]
fn wrapped_records_are_found_or_the_report_names_the_option() {
    let rows = "{\"b\":1,\"a\":\"NaN\"}\n{\"b\":null,\"a\":\"y\"}";
    let list = r#"[{"b":1,"a":"NaN"}, {"b":NaN,"a":"y"}]"#;
    let page = format!(r#"{{"count":2,"Results":{list}}}"#);
    assert_eq!(read("json", format!(r#"{{"results": {list}}}"#)), rows);
    assert_eq!(read("json", r#"{"b":{"0":1,"1":null},"a":{"0":"NaN","1":"y"}}"#), rows);
    assert_eq!(read("json;rows=Results", &page), rows);
    assert!(report("json", page.as_bytes()).notes[1].contains("json;rows=KEY"));
    assert_eq!(read("json;rows=columns", r#"{"a":{"2025":1}}"#), r#"{"index":"2025","a":1}"#);
    assert_eq!(read("jsonl", r#"{"lines":[{"a":1}]}"#), r#"{"lines":[{"a":1}]}"#);
    assert!(read("json", r#"[{"a":-Infinity}]"#).contains("Infinity"));
}

#[test]
fn tsv_with_commas_needs_a_decision() {
    assert!(read("tsv", "a,b\n1,2").contains("use the format `csv`"));
    assert_eq!(read("tsv;delimiter=tab", "a,b\nx,y"), r#"{"a,b":"x,y"}"#);
}

#[test]
fn packed_file_gives_its_rows_or_fails_within_the_limit() {
    let (csv, row) = (b"a,b\n1,x\n".as_slice(), r#"{"a":1,"b":"x"}"#);
    assert_eq!(read("csv.gz", gzip(csv)), row);
    assert_eq!(read("zip", zip(&[("__MACOSX/._a.csv", b"x"), ("data/a.csv", csv)])), row);
    let two = zip(&[("a.csv", b"c\n1"), ("B.jsonl", row.as_bytes())]);
    assert!(read("zip", &two).contains("`a.csv`, `B.jsonl`"));
    assert_eq!(read("zip;file=B.jsonl", &two), row);
    assert!(read("csv", gzip(csv).split_last_chunk::<4>().unwrap().0).contains("cut off"));
    assert!(read("csv", gzip(&vec![b'a'; 1 << 20]).repeat(2_000)).contains("128 MiB"));
}

#[test]
fn sheet_keeps_the_types_of_its_cells_and_the_numbers_of_its_rows() {
    let rows = [
        row(2, &["Prices"]),
        row(4, &["due", "price", "note"]),
        row(5, &[r#"s="1"><v>46349</v>"#, "><f>A1</f><v>1.234</v>", "two\nlines, \"quoted\""]),
        row(6, &[r#"s="1"><v>46112</v>"#, r#"t="e"><v>#DIV/0!</v>"#]),
    ]
    .concat();
    let expected = r#"{"due":"2026-11-23","price":1.234,"note":"two\nlines, \"quoted\""}
{"due":"2026-03-31","price":null,"note":null}"#;
    assert_eq!(read("xlsx", xlsx(["", &rows])), expected);
    assert_eq!(report("xlsx", &xlsx(["", &rows])).columns[1].note, "`#DIV/0!` in row 6 is null");
    let other = row(1, &["a"]);
    assert!(read("xlsx", xlsx([&other, &rows])).contains("`S0`, `S1`"));
    assert_eq!(read("xlsx;sheet=S1;header=4", xlsx([&other, &rows])), expected);
    for (cells, cause) in [
        (["Total", "><v>5</v>"], "`xlsx;skip=7`"),
        (["x", "><f>1+1</f>"], "formula"),
        (["x", "1,250"], "`xlsx;decimal=comma`"),
    ] {
        let error = read("xlsx", xlsx(["", &format!("{rows}{}", row(7, &cells))]));
        assert!(error.contains("row 7") && error.contains(cause), "{error}");
    }
}

#[test]
fn sheet_keeps_an_apostrophe_that_csv_takes_for_a_guard() {
    let rows = [row(1, &["'@name", "b"]), row(2, &["'-5 to 5'", "=x"])].concat();
    assert_eq!(read("xlsx", xlsx([&rows, ""])), r#"{"'@name":"'-5 to 5'","b":"=x"}"#);
}

#[test]
fn row_of_only_null_texts_is_not_exported_as_empty_text() {
    let rows = open("jsonl", br#"{"a":"x"} {"a":null}"#, &Schema::empty()).unwrap();
    assert!(save("csv", rows).unwrap_err().to_string().contains("jsonl"));
}
