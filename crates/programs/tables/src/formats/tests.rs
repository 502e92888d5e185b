//! Reads files as people save them, and compares the rows as JSON.

mod spreadsheets;

use std::io::{Seek, Write};

use arrow_schema::{DataType, Field, Schema};

use super::{Decoded, Omitted, decode, encode};
use crate::Result;

fn open(format: &str, content: &[u8], table: &Schema) -> Result<Decoded> {
    let mut file = tempfile::tempfile()?;
    file.write_all(content)?;
    file.rewind()?;
    decode(format, file, table, Omitted::Null, &mut Default::default())
}

fn save(format: &str, (schema, mut batches): Decoded) -> Result<Vec<u8>> {
    let mut content = Vec::new();
    encode(format, schema, &mut batches, &mut content)?;
    Ok(content)
}

/// Returns the rows as JSON Lines, or the error.
fn read_as(format: &str, content: &[u8], table: &Schema) -> String {
    match open(format, content, table).and_then(|rows| save("jsonl", rows)) {
        Ok(json) => String::from_utf8(json).unwrap().trim_end().to_owned(),
        Err(error) => error.to_string(),
    }
}

fn read(format: &str, content: impl AsRef<[u8]>) -> String {
    read_as(format, content.as_ref(), &Schema::empty())
}

#[test]
fn saved_variants_give_the_same_row() {
    let expected = r#"{"zip":"01067","name":"Zoë","price":1234.5}"#;
    for text in [
        "zip,name,price\n01067,Zoë,1234.5",
        "\u{feff}zip;name;price\r\n01067;Zoë;1.234,50\r\n",
        "Prices, March;;\n;;\nzip;name;price\n\n01067;Zoë;1234,5\n;;\n  \n",
        "# prices\rzip\tname\tprice\t\r01067\tZoë\t1\u{a0}234,5\t\r",
        "sep=:\nzip:name:price\n01067:Zoë:1'234.5\n",
        "zip, name, price\n01067, Zoë, 1234.5\n",
        ",zip,,name,price\n,\"01067\",,Zoë,\"1,234.50\"",
    ] {
        assert_eq!(read("csv", text), expected, "{text:?}");
        let marked = format!("\u{feff}{}", text.trim_start_matches('\u{feff}'));
        assert_eq!(read("csv", Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes))), expected, "{text:?}");
    }
    assert_eq!(read("csv;encoding=latin1;header=2", b"by,me\r\nzip,name,price\r\n01067,Zo\xeb,1234.5"), expected);
    assert_eq!(read("jsonl", format!("\u{feff}[\r\n{expected}\r\n]\r\n")), expected);
}

#[test]
fn cells_that_only_resemble_numbers_stay_text() {
    for cell in ["007", "+4930123", "12E3", "192.168.100.200", "12345678901234567890", "01/02/2026", "NA", "1.", "(30)"]
    {
        assert_eq!(read("csv", format!("a,b\n{cell},TRUE")), format!(r#"{{"a":"{cell}","b":true}}"#));
    }
    let late = read("csv", format!("a\n{}007\n", "1\n".repeat(1_500)));
    assert_eq!((late.lines().next(), late.lines().count()), (Some(r#"{"a":"1"}"#), 1_501));
}

#[test]
fn quotes_count_after_a_delimiter_and_a_space() {
    assert_eq!(read("csv", "a, \"b\", c\n5\", \"x\"\", y\", 1"), r#"{"a":"5\"","b":"x\", y","c":1}"#);
}

#[test]
fn placeholders_and_debits_keep_a_column_numeric() {
    let rows = open("csv", b"a,b,c,d\n1,NaN,(1.50),NA\nn/a,2,2.5-,x", &Schema::empty()).unwrap();
    assert_eq!(save("csv", rows).unwrap(), b"a,b,c,d\n1,NaN,-1.5,NA\n,2.0,-2.5,x\n");
}

#[test]
fn rows_of_units_and_totals_need_a_decision() {
    let (units, totals) = ("a,b\r\n,kg\r\nx,1\r\ny,2", "a,b\nx,1\ny,2\n\nTotal,3");
    for (text, format) in [(units, "csv;skip=2"), (totals, "csv;skip=5")] {
        assert!(read("csv", text).contains(format), "{text:?}");
        assert_eq!(read(format, text), "{\"a\":\"x\",\"b\":1}\n{\"a\":\"y\",\"b\":2}");
        assert_eq!(read("csv;summaries=keep", text).lines().count(), 3);
    }
    assert!(read("csv;skip=2", format!("{units}\r\nTotal,3")).contains("csv;skip=2,5"));
    assert_eq!(read("csv", "a,b\ntotal,1\nnet,2\ntotal,3").lines().count(), 3);
}

#[test]
fn ambiguous_number_follows_the_option_or_the_other_columns() {
    assert_eq!(read("csv", "a;b\n1.234;0,5"), r#"{"a":1234,"b":0.5}"#);
    assert_eq!(read("csv", "a,b\n1.234,5"), r#"{"a":1.234,"b":5}"#);
    assert_eq!(read("csv;decimal=comma", "a;b\n1,234;5"), r#"{"a":1.234,"b":5}"#);
}

#[test]
fn error_names_the_line_and_the_cause() {
    for (format, content, cause) in [
        ("csv", b"a;b\r\n\r\nx;1.234".as_slice(), "line 3 has `1.234`"),
        ("csv", b"a,b\nx,\"1,234\"", "decimal=comma"),
        ("csv", b"a,b\nx,Zo\xeb", "line 2 is neither UTF-8"),
        ("csv", b"a,b\n1,2,3", "line 2 has a value in column 3"),
        ("csv", b"a,b\n1,2\n3", "line 3 has only 1 of the 2"),
        ("csv", b"a,b\n1,\"x\n2,y\n", "line 2 has a quote"),
        ("csv", b"a,a\n1,2", "twice"),
        ("csv", b"price\n1,5\n2,5", "line 2 looks like values"),
        ("csv", b"\n", "is empty"),
        ("csv", b"PK\x03\x04", "workbook"),
        ("csv;decimal=dot", b"a", "decimal=point|comma"),
        ("jsonl", b"{\"a\":1}\n{\"a\":}", "line 2"),
        ("parquet", b"a,b", "Parquet"),
    ] {
        let error = read(format, content);
        assert!(error.contains(cause), "{cause}: {error}");
    }
}

#[test]
fn types_of_the_table_decide() {
    let table = Schema::new(vec![Field::new("a", DataType::Utf8, true), Field::new("b", DataType::Int32, true)]);
    assert_eq!(read_as("csv", b"A,b\n1.50,010.0", &table), r#"{"a":"1.50","b":10}"#);
    assert!(read_as("csv", b"a,b\nx,1\ny,1.5", &table).contains("line 3 has `1.5`"));
    assert_eq!(read_as("jsonl", br#"{"a":[1]}"#, &table), r#"{"a":"[1]"}"#);
}

#[test]
fn date_is_not_guessed_from_a_number_or_a_time() {
    let table = Schema::new(vec![Field::new("a", DataType::Date32, true)]);
    for (format, text) in [
        ("csv", "a\n2024-01-31T23:00:00-05:00"),
        ("jsonl", r#"{"a":45322}"#),
        ("jsonl", r#"{"a":"2024-01-31 10:00:00"}"#),
    ] {
        assert!(read_as(format, text.as_bytes(), &table).contains("write it like"), "{text}");
    }
    assert_eq!(read_as("csv", b"a\n2024-01-31 00:00:00", &table), r#"{"a":"2024-01-31"}"#);
}

#[test]
fn exported_text_is_no_formula() {
    let rows = open("jsonl", br#"{"=a":"=1+1","b":" @x","c":-1,"d":"x;=1"}"#, &Schema::empty()).unwrap();
    assert_eq!(save("csv", rows).unwrap(), b"'=a,b,c,d\n'=1+1,' @x,-1,\"x;=1\"\n");
}

#[test]
fn apostrophe_before_a_formula_needs_an_option_and_any_other_is_kept() {
    for (text, line, kept, removed) in [
        ("a,b\nx,1\n'-5 to 5,2", "line 3", r#"{"a":"'-5 to 5","b":2}"#, r#"{"a":"-5 to 5","b":2}"#),
        ("'@a,b\nx,1", "line 1", r#"{"'@a":"x","b":1}"#, r#"{"@a":"x","b":1}"#),
    ] {
        let refusal = read("csv", text);
        let named = [line, "`csv;apostrophes=keep`", "`csv;apostrophes=remove`"];
        assert!(named.iter().all(|part| refusal.contains(part)), "{refusal}");
        assert_eq!(read("csv;apostrophes=keep", text).lines().last(), Some(kept));
        assert_eq!(read("csv;apostrophes=remove", text).lines().last(), Some(removed));
    }
    for format in ["csv", "csv;apostrophes=remove"] {
        assert_eq!(read(format, "a,b\n'tis,-5 to 5"), r#"{"a":"'tis","b":"-5 to 5"}"#);
    }
}

#[test]
fn guard_of_a_negative_interval_needs_no_option() {
    let table = Schema::new(vec![Field::new("a", DataType::Interval(arrow_schema::IntervalUnit::MonthDayNano), true)]);
    let rows = open("csv", b"a\n'-3 days", &table).unwrap();
    assert_eq!(save("csv", rows).unwrap(), b"a\n'-3 days\n");
}

#[test]
fn every_format_restores_its_own_export() {
    let json = r#"{"t":"-a,\"b\"\n","q":"'=1","n":-0.5,"v":[1,2],"s":{"x":true},"b":"00ff","e":null}"#;
    let binary = Schema::new(vec![Field::new("b", DataType::Binary, true)]);
    let rows = || open("jsonl", json.as_bytes(), &binary).unwrap();
    for format in ["csv", "tsv;decimal=comma", "jsonl", "json", "parquet", "arrow"] {
        let reading =
            if super::is_delimited(format) { format!("{format};apostrophes=remove") } else { format.to_owned() };
        assert_eq!(read_as(&reading, &save(format, rows()).unwrap(), &rows().0), json, "{format}");
    }
    assert_eq!(read("arrow", save("arrow", rows()).unwrap().repeat(2)), format!("{json}\n{json}"));
}

#[test]
fn no_row_is_taken_for_a_title_a_header_or_a_part_of_another() {
    assert_eq!(read("csv", ",capital\nfr,Paris\nit,Rome").lines().count(), 2);
    assert_eq!(read("csv", "land,2025,2026\nfr,1,2").lines().count(), 1);
    for (format, option, text) in [
        ("csv", "delimiter=comma", "tags\nred\na;b\nc;d"),
        ("csv", "header=none", "1,tea\n2,rice\n3,salt"),
        ("tsv", "quotes=none", "id\tsize\n1\t\"a\n2\t12\"\n3\tc"),
        ("csv", "quotes=none", "id,name\n1,\"Big\" Al\n2,b\n3,c"),
    ] {
        assert!(read(format, text).contains(option), "{text:?}");
        assert_eq!(read(&format!("{format};{option}"), text).lines().count(), 3, "{text:?}");
    }
}

/// Writes a Parquet file with one value.
fn raw_parquet<T: parquet::data_type::DataType>(column: &str, value: T::T) -> Vec<u8> {
    let schema = parquet::schema::parser::parse_message_type(&format!("message m {{ required {column}; }}")).unwrap();
    let mut file =
        parquet::file::writer::SerializedFileWriter::new(Vec::new(), schema.into(), Default::default()).unwrap();
    let mut group = file.next_row_group().unwrap();
    let mut column = group.next_column().unwrap().unwrap();
    column.typed::<T>().write_batch(&[value], None, None).unwrap();
    column.close().unwrap();
    group.close().unwrap();
    file.into_inner().unwrap()
}

#[test]
fn parquet_gives_its_values_or_an_error() {
    use parquet::data_type::{FixedLenByteArrayType, Int96Type};
    let time = |nanoseconds, day| raw_parquet::<Int96Type>("int96 a", vec![nanoseconds, 0, day].into());
    let interval = |months| {
        raw_parquet::<FixedLenByteArrayType>(
            "fixed_len_byte_array(12) a (INTERVAL)",
            [months, 3, 0].map(u32::to_le_bytes).concat().into(),
        )
    };
    let mut uncounted = time(0, 2_440_588);
    // The footer's count of rows stands before its list of one row group.
    let count = uncounted.windows(4).position(|bytes| bytes == [0x16, 2, 0x19, 0x1c]).unwrap() + 1;
    uncounted[count] = 0;
    for (file, expected) in [
        (time(0, 5_373_484), "9999-12-31T00:00:00"),
        (time(1, 2_440_588), "00.000000001"),
        (time(1, 5_373_484), "TIMESTAMP_MICROS"),
        (interval(0), "3 days"),
        (interval(1), "with months"),
        (uncounted, "states 0 rows"),
    ] {
        let found = read("parquet", file);
        assert!(found.contains(expected), "{expected}: {found}");
    }
}
