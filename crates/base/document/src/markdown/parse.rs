//! Parses Markdown into the nodes of a schema.

use std::iter::Peekable;
use std::mem::take;
use std::rc::Rc;

use pulldown_cmark::{CodeBlockKind, Event, LinkType, OffsetIter, Options, Parser, Tag, TagEnd};
use yrs::ReadTxn;

use super::node::{Content, EMPHASES, Kind, MAX_DEPTH, Marks, Node, Span};
use super::print;
use super::references::{References, SCHEME};
use super::schema::Term;
use super::url::Url;

pub enum ParseError {
    /// The Markdown violates this rule.
    Invalid(String),
    /// The document has no node with the id of a reference.
    NotFound(String),
}

type Parsed<T = Vec<Node>> = Result<T, ParseError>;

pub fn blocks(markdown: &str, txn: &impl ReadTxn, references: &mut References<'_>) -> Parsed {
    let options = Options::ENABLE_STRIKETHROUGH | Options::ENABLE_TASKLISTS | Options::ENABLE_TABLES;
    let events = Parser::new_ext(markdown, options).into_offset_iter().peekable();
    Builder { markdown, events, txn, references, task: None }.blocks(1)
}

struct Builder<'a, 'b, T> {
    markdown: &'a str,
    events: Peekable<OffsetIter<'a>>,
    txn: &'a T,
    references: &'a mut References<'b>,
    /// The checkbox of the current list item, if it has one.
    task: Option<bool>,
}

impl<'a, T: ReadTxn> Builder<'a, '_, T> {
    /// Consumes the blocks of the current container, and its end.
    fn blocks(&mut self, depth: usize) -> Parsed {
        let mut blocks = Vec::new();
        loop {
            // The text of a tight list's item is in no paragraph.
            let spans = self.spans()?;
            blocks.extend(paragraphs(spans));
            match self.events.next().map(|(event, _)| event) {
                None | Some(Event::End(_)) => return Ok(blocks),
                Some(_) if depth > MAX_DEPTH => {
                    return Err(ParseError::Invalid(format!("nests more than {MAX_DEPTH} nodes")));
                }
                Some(Event::Start(tag)) => blocks.extend(self.block(tag, depth)?),
                Some(_) => blocks.push(self.node(Kind::Plain(Term::HorizontalRule), Vec::new())?),
            }
        }
    }

    fn block(&mut self, tag: Tag<'a>, depth: usize) -> Parsed {
        let (kind, children) = match tag {
            Tag::List(start) => return self.lists(start, depth),
            Tag::Heading { level, .. } => return Ok(vec![self.line(Kind::Heading { level: level as usize })?]),
            Tag::CodeBlock(kind) => return Ok(vec![self.code_block(&kind)?]),
            Tag::BlockQuote(_) => (Kind::Plain(Term::Blockquote), self.blocks(depth + 1)?),
            Tag::Table(_) => (Kind::Plain(Term::Table), self.rows()?),
            // A paragraph, or a block of HTML.
            _ => return self.blocks(depth),
        };
        Ok(vec![self.node(kind, children)?])
    }

    fn node(&self, kind: Kind, children: Vec<Node>) -> Parsed<Node> {
        let node = Node { children, ..Node::new(kind) };
        node.term().map_or(Ok(()), |term| self.require(term)).map(|()| node)
    }

    fn require(&self, term: Term) -> Parsed<()> {
        let rule = || format!("needs `{}`, which the schema lacks: leave it out, or name it in `schema`", term.key());
        self.references.schema.name(term).map(drop).ok_or_else(|| ParseError::Invalid(rule()))
    }

    fn next_start(&mut self) -> Option<Tag<'a>> {
        if let (Event::Start(tag), _) = self.events.next()? { Some(tag) } else { None }
    }

    /// Items with and without a checkbox become separate lists.
    fn lists(&mut self, start: Option<u64>, depth: usize) -> Parsed {
        let (mut lists, mut number, outer_task) = (Vec::<Node>::new(), 0, self.task.take());
        while self.next_start().is_some() {
            let blocks = self.blocks(depth + 2)?;
            let (list, item) = match (self.task.take(), start) {
                (Some(is_checked), _) => (Kind::Plain(Term::TaskList), Kind::TaskItem { is_checked }),
                (None, Some(start)) => (Kind::OrderedList { start: start + number }, Kind::Plain(Term::ListItem)),
                (None, None) => (Kind::Plain(Term::BulletList), Kind::Plain(Term::ListItem)),
            };
            let (list, item) = (self.node(list, Vec::new())?, self.node(item, blocks)?);
            match lists.last_mut() {
                Some(last) if last.term() == list.term() => last.children.push(item),
                _ => lists.push(Node { children: vec![item], ..list }),
            }
            number += 1;
        }
        self.task = outer_task;
        Ok(lists)
    }

    fn rows(&mut self) -> Parsed {
        self.require(Term::Table)?;
        let mut rows = Vec::new();
        while let Some(row) = self.next_start() {
            let term = if row == Tag::TableHead { Term::TableHeader } else { Term::TableCell };
            let mut cells = Vec::new();
            while self.next_start().is_some() {
                let paragraph = self.line(Kind::Plain(Term::Paragraph))?;
                cells.push(self.node(Kind::Plain(term), vec![paragraph])?);
            }
            rows.push(self.node(Kind::Plain(Term::TableRow), cells)?);
        }
        Ok(rows)
    }

    fn code_block(&mut self, kind: &CodeBlockKind<'_>) -> Parsed<Node> {
        let info = if let CodeBlockKind::Fenced(info) = kind { info.split_whitespace().next() } else { None };
        let language = info.and_then(print::language).unwrap_or_default().to_owned();
        let mut code = String::new();
        while let Some((Event::Text(text), _)) = self.events.next() {
            code += &text;
        }
        let code = code.strip_suffix('\n').unwrap_or(&code).to_owned();
        let spans = vec![Span::new(Content::Text(code), Marks::default())];
        Ok(Node { spans, ..self.node(Kind::CodeBlock { language }, Vec::new())? })
    }

    /// Consumes the content of a heading or cell, and its end.
    fn line(&mut self, kind: Kind) -> Parsed<Node> {
        let spans = self.spans()?;
        self.events.next();
        if spans.iter().any(is_block) {
            let rule = "has an image or a reference to a block in a heading or table: give it a paragraph of its own";
            return Err(ParseError::Invalid(rule.to_owned()));
        }
        Ok(Node { spans, ..self.node(kind, Vec::new())? })
    }

    /// Consumes the events up to the next start or end of a block.
    fn spans(&mut self) -> Parsed<Vec<Span>> {
        let (mut spans, mut marks, mut outer) = (Vec::new(), Marks::default(), Vec::new());
        while let Some((event, source)) = self.events.next_if(|(event, _)| is_inline(event)) {
            let mut is_code = false;
            let content = match event {
                Event::Start(Tag::Image { dest_url, title, .. }) => {
                    let alt = self.skip_label();
                    self.image(&dest_url, &title, alt, &marks)?.unwrap_or_else(|| self.source(source))
                }
                Event::Start(tag) => match self.with_mark(&marks, &tag)? {
                    Some(inner) => {
                        outer.push(std::mem::replace(&mut marks, inner));
                        continue;
                    }
                    None => {
                        self.skip_label();
                        self.source(source)
                    }
                },
                Event::End(_) => {
                    marks = outer.pop().unwrap_or_default();
                    continue;
                }
                Event::TaskListMarker(is_checked) => {
                    self.task = Some(is_checked);
                    continue;
                }
                Event::Code(code) => {
                    self.require(Term::Code)?;
                    is_code = true;
                    Content::Text(code.into_string())
                }
                Event::Text(text) => Content::Text(text.into_string()),
                Event::Html(html) | Event::InlineHtml(html) => Content::Text(on_one_line(&html)),
                Event::HardBreak => Content::Node(Box::new(self.node(Kind::Plain(Term::HardBreak), Vec::new())?)),
                _ => Content::Text(" ".to_owned()),
            };
            // y-prosemirror stores no marks of nodes.
            let marks =
                if let Content::Node(_) = content { Marks::default() } else { Marks { is_code, ..marks.clone() } };
            spans.push(Span::new(content, marks.exclusive()));
        }
        Ok(spans)
    }

    /// Returns the marks inside an emphasis or link, or `None` for a link that stays text.
    fn with_mark(&self, outer: &Marks, tag: &Tag<'_>) -> Parsed<Option<Marks>> {
        let mut marks = outer.clone();
        let term = match tag {
            Tag::Link { link_type, dest_url, title, .. } => {
                let scheme = if *link_type == LinkType::Email { "mailto:" } else { "" };
                let Some(url) = Url::new(&format!("{scheme}{dest_url}"), title) else { return Ok(None) };
                marks.link = Some(Rc::new(url));
                Term::Link
            }
            Tag::Strong => Term::Bold,
            Tag::Emphasis => Term::Italic,
            _ => Term::Strike,
        };
        marks.emphasis = std::array::from_fn(|index| marks.emphasis[index] || EMPHASES[index] == term);
        self.require(term).map(|()| Some(marks))
    }

    /// Returns an image or a reference, or `None` for an image that stays text.
    fn image(&mut self, address: &str, title: &str, alt: String, marks: &Marks) -> Parsed<Option<Content>> {
        let kind = if let Some(id) = address.strip_prefix(SCHEME) {
            Kind::Reference(self.references.find(self.txn, id).ok_or_else(|| ParseError::NotFound(id.to_owned()))?)
        } else {
            let Some(url) = Url::new(address, title) else { return Ok(None) };
            if marks.link.is_some() {
                return Err(ParseError::Invalid("has an image in a link: put the link beside it".to_owned()));
            }
            let is_inline = self.references.schema.name(Term::InlineImage).is_some();
            Kind::Image { term: if is_inline { Term::InlineImage } else { Term::Image }, url, alt }
        };
        Ok(Some(Content::Node(Box::new(self.node(kind, Vec::new())?))))
    }

    /// Consumes the rest of a link or image, and returns its text.
    fn skip_label(&mut self) -> String {
        let (mut label, mut depth) = (String::new(), 1);
        while depth > 0
            && let Some((event, _)) = self.events.next()
        {
            match event {
                Event::Start(_) => depth += 1,
                Event::End(_) => depth -= 1,
                Event::Text(text) | Event::Code(text) | Event::InlineHtml(text) => label += &text,
                _ => label.push(' '),
            }
        }
        label
    }

    fn source(&self, range: std::ops::Range<usize>) -> Content {
        Content::Text(on_one_line(&self.markdown[range]))
    }
}

fn on_one_line(text: &str) -> String {
    text.replace('\r', "").replace('\n', " ")
}

fn is_inline(event: &Event<'_>) -> bool {
    let tag = match event {
        Event::Start(tag) => tag.to_end(),
        Event::End(tag) => *tag,
        other => return *other != Event::Rule,
    };
    matches!(tag, TagEnd::Emphasis | TagEnd::Strong | TagEnd::Strikethrough | TagEnd::Link | TagEnd::Image)
}

fn is_block(span: &Span) -> bool {
    let Content::Node(node) = &span.content else { return false };
    node.is(Term::Image) || matches!(&node.kind, Kind::Reference(reference) if !reference.is_inline)
}

/// Returns a paragraph, or several with the blocks between them that Markdown writes inline.
fn paragraphs(spans: Vec<Span>) -> Vec<Node> {
    let (mut blocks, mut pending) = (Vec::new(), Vec::new());
    let paragraph = |spans| Node { spans, ..Node::new(Kind::Plain(Term::Paragraph)) };
    for span in spans {
        match (is_block(&span), span) {
            (true, Span { content: Content::Node(block), .. }) => {
                blocks.extend([paragraph(take(&mut pending)), *block])
            }
            (_, span) => pending.push(span),
        }
    }
    blocks.push(paragraph(pending));
    blocks.retain(|block| !block.is_blank());
    blocks
}
