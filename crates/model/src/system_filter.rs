//! Selects accounts, and streams in them.

use glob::Pattern;

use super::name_filter::NameFilter;

/// Selects the streams of a system. By default, all are selected.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct SystemFilter {
    /// Patterns of the names or ids of the accounts that are left out.
    pub excluded_accounts: Vec<Pattern>,
    /// Patterns of streams. `ORDERS` applies to all accounts, and `shop/ORDERS` to one.
    pub streams: NameFilter,
}

impl SystemFilter {
    /// Returns the filter for the streams of an account, unless none of them can be selected.
    pub fn streams_of(&self, id: &str, name: &str) -> Option<NameFilter> {
        let is_own = |pattern: &Pattern| pattern.matches(id) || pattern.matches(name);
        let own = |pattern: &Pattern| match pattern.as_str().rsplit_once('/') {
            Some((account, stream)) => Pattern::new(account)
                .ok()
                .filter(is_own)
                .and(Pattern::new(stream).ok()),
            None => Some(pattern.clone()),
        };
        let names = NameFilter {
            include: self.streams.include.iter().filter_map(own).collect(),
            exclude: self.streams.exclude.iter().filter_map(own).collect(),
        };
        let is_included = self.streams.include.is_empty() || !names.include.is_empty();
        (is_included && !self.excluded_accounts.iter().any(is_own)).then_some(names)
    }

    /// Returns a pattern of `include` that selects none of these streams, each after the id and the name of its account.
    pub fn unmatched(&self, streams: &[[&str; 3]]) -> Option<&Pattern> {
        self.streams.include.iter().find(|pattern| {
            let only = Self::from(NameFilter {
                include: vec![(*pattern).clone()],
                exclude: Vec::new(),
            });
            let own = pattern
                .as_str()
                .rsplit('/')
                .next()
                .and_then(|text| Pattern::new(text).ok());
            let mut named = streams
                .iter()
                .filter(|[_, _, stream]| own.as_ref().is_some_and(|own| own.matches(stream)));
            !named.any(|[id, name, _]| only.streams_of(id, name).is_some())
        })
    }
}

impl From<NameFilter> for SystemFilter {
    fn from(streams: NameFilter) -> Self {
        Self {
            excluded_accounts: Vec::new(),
            streams,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_with_an_account_selects_nothing_in_other_accounts() {
        let mut filter = SystemFilter::default();
        filter.streams.include = vec![Pattern::new("shop/O*").unwrap()];
        let shop = filter.streams_of("A1", "shop").unwrap();
        assert!(shop.matches("ORDERS") && !shop.matches("AUDIT"));
        assert!(filter.streams_of("A2", "billing").is_none());
        filter.excluded_accounts = vec![Pattern::new("A1").unwrap()];
        assert!(filter.streams_of("A1", "shop").is_none());
    }
}
