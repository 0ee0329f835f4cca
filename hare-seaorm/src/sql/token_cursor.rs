//! A cursor over SQL tokens, with the basic operations of a hand-written parser.

use sea_orm::DbBackend;

use super::tokens::Token;

/// The unquoted parts of a dotted name: `["schema", "table"]` for `schema.table`.
pub(crate) type QualifiedName = Vec<String>;

/// Consumes a slice of tokens from the front.
///
/// Keywords match without regard to ASCII case. A token is *top-level* if it is outside all
/// parentheses that open at or after the cursor's position.
#[derive(Debug, Clone)]
pub(crate) struct TokenCursor<'t, 'a> {
    /// The tokens that have not been consumed yet.
    tokens: &'t [Token<'a>],
    backend: DbBackend,
}

impl<'t, 'a> TokenCursor<'t, 'a> {
    pub(crate) fn new(tokens: &'t [Token<'a>], backend: DbBackend) -> Self {
        Self { tokens, backend }
    }

    pub(crate) fn backend(&self) -> DbBackend {
        self.backend
    }

    /// Returns the tokens that have not been consumed yet.
    pub(crate) fn remaining(&self) -> &'t [Token<'a>] {
        self.tokens
    }

    pub(crate) fn is_at_end(&self) -> bool {
        self.tokens.is_empty()
    }

    fn peek(&self) -> Option<Token<'a>> {
        self.tokens.first().copied()
    }

    /// Returns true if the next token is `keyword`.
    pub(crate) fn is_at(&self, keyword: &str) -> bool {
        self.peek().is_some_and(|next| next.is_keyword(keyword))
    }

    /// Returns true if the next token is one of `keywords`.
    pub(crate) fn is_at_any(&self, keywords: &[&str]) -> bool {
        keywords.iter().any(|keyword| self.is_at(keyword))
    }

    /// Consumes the next token, if there is one.
    pub(crate) fn advance(&mut self) {
        self.tokens = self.tokens.get(1..).unwrap_or_default();
    }

    /// Consumes the next token if it is `keyword`. Returns true if it was.
    pub(crate) fn eat(&mut self, keyword: &str) -> bool {
        let is_next = self.is_at(keyword);
        if is_next {
            self.advance();
        }
        is_next
    }

    /// Consumes the next token if it is `symbol`. Returns true if it was.
    pub(crate) fn eat_symbol(&mut self, symbol: char) -> bool {
        let is_next = self.peek() == Some(Token::Symbol(symbol));
        if is_next {
            self.advance();
        }
        is_next
    }

    /// Consumes tokens for as long as they are among `keywords`.
    pub(crate) fn skip_keywords(&mut self, keywords: &[&str]) {
        while self.is_at_any(keywords) {
            self.advance();
        }
    }

    /// Consumes the tokens before the first top-level token that matches `is_end`, and returns a
    /// cursor over the consumed tokens. Consumes all tokens if none matches.
    pub(crate) fn take_until(&mut self, is_end: impl Fn(Token<'_>) -> bool) -> Self {
        let mut depth = 0_usize;
        let end = self.tokens.iter().position(|token| {
            let is_top_level = depth == 0;
            match token {
                Token::Symbol('(') => depth += 1,
                Token::Symbol(')') => depth = depth.saturating_sub(1),
                _ => {}
            }
            is_top_level && is_end(*token)
        });
        let (taken, rest) = self.tokens.split_at(end.unwrap_or(self.tokens.len()));
        self.tokens = rest;
        Self::new(taken, self.backend)
    }

    /// Like [`take_until`](Self::take_until), but stops before any of `keywords`.
    pub(crate) fn take_until_keyword(&mut self, keywords: &[&str]) -> Self {
        self.take_until(|token| token.is_any_keyword(keywords))
    }

    /// Consumes the tokens up to and including the first top-level `keyword`. If there is none,
    /// consumes all tokens and returns false.
    pub(crate) fn skip_past(&mut self, keyword: &str) -> bool {
        self.take_until_keyword(&[keyword]);
        self.eat(keyword)
    }

    /// Consumes a group in parentheses and returns a cursor over its content. Returns `None` if the
    /// next token is not `(`.
    pub(crate) fn take_parenthesized(&mut self) -> Option<Self> {
        if !self.eat_symbol('(') {
            return None;
        }
        let inner = self.take_until(|token| token == Token::Symbol(')'));
        self.advance();
        Some(inner)
    }

    /// Consumes the tokens up to the end of the first group in parentheses, and returns a cursor
    /// over each of its comma-separated items. There are none without such a group.
    pub(crate) fn take_first_list(&mut self) -> Vec<Self> {
        self.take_until(|token| token == Token::Symbol('('));
        let mut items = Vec::new();
        if let Some(mut list) = self.take_parenthesized() {
            while !list.is_at_end() {
                items.push(list.take_until(|token| token == Token::Symbol(',')));
                list.advance();
            }
        }
        items
    }

    /// Consumes an identifier and returns it without quotes. Returns `None` if the next token is
    /// not a word or a quoted name.
    pub(crate) fn take_identifier(&mut self) -> Option<String> {
        let identifier = match self.peek()? {
            // PostgreSQL folds the ASCII letters of unquoted identifiers to lower case.
            Token::Word(word) if self.backend == DbBackend::Postgres => word.to_ascii_lowercase(),
            Token::Word(word) => word.to_owned(),
            Token::Quoted(text, '[') => text.to_owned(),
            Token::Quoted(text, quote) => {
                text.replace(&format!("{quote}{quote}"), &quote.to_string())
            }
            Token::Literal | Token::Symbol(_) => return None,
        };
        self.advance();
        Some(identifier)
    }

    /// Consumes a name such as `a`, `b.a` or `c.b.a`. Returns `None` if an identifier is missing.
    ///
    /// A trailing `.*`, which MySQL allows in a multi-table DELETE, is consumed and ignored.
    pub(crate) fn take_qualified_name(&mut self) -> Option<QualifiedName> {
        let mut name = vec![self.take_identifier()?];
        while self.eat_symbol('.') && !self.eat_symbol('*') {
            name.push(self.take_identifier()?);
        }
        Some(name)
    }
}
