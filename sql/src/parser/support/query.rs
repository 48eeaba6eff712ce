//! Checks the clauses of queries and of `SELECT`.

use sqlparser::ast::{
    Cte, Distinct, ExcludeSelectItem, Fetch, GroupByExpr, GroupByWithModifier, IdentWithAlias, LimitClause,
    NamedWindowDefinition, NamedWindowExpr, Offset, OrderBy, OrderByKind, Query, RenameSelectItem,
    ReplaceSelectElement, ReplaceSelectItem, Select, SelectFlavor, SelectItem,
    SelectItemQualifiedWildcardKind, SetExpr, SetOperator, SetQuantifier, Values, WildcardAdditionalOptions,
    With,
};

use super::{Checked, call, refuse, refuse_if, suggest, table};

pub(super) fn check(query: &Query) -> Checked {
    let Query {
        with,
        body,
        order_by,
        limit_clause,
        fetch,
        locks,
        for_clause,
        settings,
        format_clause,
        pipe_operators,
    } = query;
    if let Some(With { with_token: _, recursive: _, cte_tables }) = with {
        for Cte { alias, query: _, from, materialized, closing_paren_token: _ } in cte_tables {
            table::check_alias(alias)?;
            refuse_if(from.is_some(), "`FROM` before `SELECT`")?;
            refuse_if(materialized.is_some(), "`MATERIALIZED`")?;
        }
    }
    if let Some(OrderBy { kind, interpolate }) = order_by {
        refuse_if(interpolate.is_some(), "`INTERPOLATE`")?;
        match kind {
            OrderByKind::Expressions(keys) => call::check_sort_keys(keys)?,
            OrderByKind::All(_) => refuse("`ORDER BY ALL`")?,
        }
    }
    match limit_clause {
        Some(LimitClause::LimitOffset {
            limit: _,
            offset: None | Some(Offset { value: _, rows: _ }),
            limit_by,
        }) => {
            refuse_if(!limit_by.is_empty(), "`LIMIT BY`")?;
        }
        Some(LimitClause::OffsetCommaLimit { offset: _, limit: _ }) => {
            return suggest("`LIMIT m, n`", "`LIMIT n OFFSET m`");
        }
        None => {}
    }
    if let Some(Fetch { with_ties, percent, quantity: _ }) = fetch {
        refuse_if(*with_ties || *percent, "`FETCH` with `TIES` or `PERCENT`")?;
    }
    refuse_if(!locks.is_empty(), "`FOR UPDATE`")?;
    refuse_if(for_clause.is_some(), "`FOR XML | JSON`")?;
    refuse_if(settings.is_some(), "`SETTINGS`")?;
    refuse_if(format_clause.is_some(), "`FORMAT`")?;
    refuse_if(!pipe_operators.is_empty(), "the pipe operator")?;
    check_body(body)
}

fn check_body(body: &SetExpr) -> Checked {
    match body {
        SetExpr::Select(_)
        | SetExpr::Query(_)
        | SetExpr::Values(Values { explicit_row: _, value_keyword: _, rows: _ }) => Ok(()),
        SetExpr::SetOperation { left, op, set_quantifier, right } => {
            let is_by_name = match set_quantifier {
                SetQuantifier::None | SetQuantifier::All | SetQuantifier::Distinct => false,
                SetQuantifier::ByName | SetQuantifier::AllByName | SetQuantifier::DistinctByName => true,
            };
            match op {
                SetOperator::Union => {}
                SetOperator::Except | SetOperator::Intersect => {
                    refuse_if(is_by_name, "`BY NAME` after `EXCEPT` or `INTERSECT`")?
                }
                SetOperator::Minus => suggest("`MINUS`", "`EXCEPT`")?,
            }
            check_body(left)?;
            check_body(right)
        }
        SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_) => suggest(
            "changing a table within a query or after `WITH`",
            "a statement that starts with `INSERT`, `UPDATE`, `DELETE` or `MERGE`",
        ),
        SetExpr::Table(_) => suggest("`TABLE` in this place", "`SELECT * FROM`"),
    }
}

pub(super) fn check_select(select: &Select) -> Checked {
    let Select {
        select_token: _,
        optimizer_hints,
        distinct: None | Some(Distinct::All | Distinct::Distinct | Distinct::On(_)),
        select_modifiers,
        top,
        top_before_distinct: _,
        projection,
        exclude,
        into,
        from,
        lateral_views,
        prewhere,
        selection: _,
        connect_by,
        group_by,
        cluster_by,
        distribute_by,
        sort_by,
        having: _,
        named_window,
        qualify: _,
        window_before_qualify: _,
        value_table_mode,
        flavor,
    } = select;
    // Flink's hints are taken out of the tokens before parsing.
    refuse_if(!optimizer_hints.is_empty(), "this form of hint")?;
    refuse_if(select_modifiers.is_some(), "a MySQL modifier after `SELECT`")?;
    refuse_if(top.is_some(), "`TOP`")?;
    refuse_if(exclude.is_some(), "`EXCLUDE` without `*`")?;
    refuse_if(into.is_some(), "`SELECT INTO`")?;
    refuse_if(!lateral_views.is_empty(), "`LATERAL VIEW`")?;
    refuse_if(prewhere.is_some(), "`PREWHERE`")?;
    refuse_if(!connect_by.is_empty(), "`CONNECT BY`")?;
    refuse_if(!cluster_by.is_empty(), "`CLUSTER BY`")?;
    refuse_if(!distribute_by.is_empty(), "`DISTRIBUTE BY`")?;
    refuse_if(!sort_by.is_empty(), "`SORT BY`")?;
    refuse_if(value_table_mode.is_some(), "`SELECT AS STRUCT | VALUE`")?;
    refuse_if(*flavor != SelectFlavor::Standard, "`FROM` before `SELECT`")?;
    for NamedWindowDefinition(_, window) in named_window {
        match window {
            NamedWindowExpr::NamedWindow(_) => {}
            NamedWindowExpr::WindowSpec(window) => call::check_window(window)?,
        }
    }
    projection.iter().try_for_each(check_item)?;
    from.iter().try_for_each(table::check_joins)?;
    check_group_by(group_by)
}

fn check_group_by(group_by: &GroupByExpr) -> Checked {
    match group_by {
        GroupByExpr::All(modifiers) => refuse_if(!modifiers.is_empty(), "`GROUP BY ALL` with grouping sets"),
        GroupByExpr::Expressions(_, modifiers) => modifiers.iter().try_for_each(|modifier| match modifier {
            GroupByWithModifier::Rollup
            | GroupByWithModifier::Cube
            | GroupByWithModifier::GroupingSets(_) => refuse_if(
                modifiers.len() > 1,
                "more than one of `WITH ROLLUP`, `WITH CUBE` and `GROUPING SETS`",
            ),
            GroupByWithModifier::Totals => suggest("`WITH TOTALS`", "`GROUPING SETS`"),
        }),
    }
}

fn check_item(item: &SelectItem) -> Checked {
    match item {
        SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { expr: _, alias: _ } => Ok(()),
        SelectItem::ExprWithAliases { expr: _, aliases: _ } => refuse("a list of aliases for one expression"),
        SelectItem::Wildcard(options)
        | SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(_), options) => {
            check_wildcard(options)
        }
        SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::Expr(_), _) => {
            refuse("`.*` after an expression")
        }
    }
}

fn check_wildcard(options: &WildcardAdditionalOptions) -> Checked {
    let WildcardAdditionalOptions {
        wildcard_token: _,
        opt_ilike,
        opt_exclude: None | Some(ExcludeSelectItem::Single(_) | ExcludeSelectItem::Multiple(_)),
        opt_except,
        opt_replace,
        opt_rename:
            None
            | Some(
                RenameSelectItem::Single(IdentWithAlias { ident: _, alias: _ })
                | RenameSelectItem::Multiple(_),
            ),
        opt_alias,
    } = options;
    for item in opt_replace.iter().flat_map(|ReplaceSelectItem { items }| items) {
        let ReplaceSelectElement { expr: _, column_name: _, as_keyword: _ } = &**item;
    }
    refuse_if(opt_ilike.is_some(), "`* ILIKE`")?;
    refuse_if(opt_except.is_some(), "`* EXCEPT`")?;
    refuse_if(opt_alias.is_some(), "an alias for `*`")
}
