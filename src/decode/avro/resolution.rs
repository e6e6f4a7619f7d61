//! Plans how the values of a writer's schema become values of a reader's schema ("Schema Resolution" in Avro's specification).
//!
//! Types that don't match give a step that fails. So only the values that have such a type are refused, as in Java.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::decode::avro::schema::{Field, Schema, Type, TypeIndex, short};
use crate::decode::changes::{Change, Changes, Link, Node};
use crate::decode::fault::Misfit;
use crate::decode::logical::Logical;

/// The way from one writer's schema to `reader`.
#[derive(Debug)]
pub(in crate::decode) struct Resolution {
    pub(in crate::decode) reader: Schema,
    /// One step for each pair of types. The first is for the roots.
    pub(super) steps: Vec<Step>,
}

pub(super) type StepIndex = usize;

#[derive(Debug)]
pub(super) enum Step {
    /// The reader's type has the same bytes as this type of the writer.
    Copy {
        of: TypeIndex,
        change: Change,
    },
    IntegerToFloat,
    IntegerToDouble,
    FloatToDouble,
    /// A time gets another unit, or a decimal another scale.
    Rescale {
        of: TypeIndex,
        from: Logical,
        to: Logical,
    },
    /// For each symbol of the writer, its index in the reader.
    Enum {
        symbols: Vec<Result<usize, Misfit>>,
        change: Change,
    },
    Array(StepIndex),
    Map(StepIndex),
    /// The members are in the writer's order.
    Record {
        members: Vec<Member>,
        is_in_order: bool,
    },
    /// One or both types are unions. A writer's type that is none counts as one branch.
    Union {
        branches: Vec<Branch>,
        has_written_index: bool,
    },
    Fail(Misfit),
}

/// A field of either record.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) name: Box<str>,
    /// Its index among the reader's fields.
    pub(super) place: Option<usize>,
    pub(super) origin: Origin,
}

#[derive(Debug)]
pub(super) enum Origin {
    Written { step: StepIndex, name: Box<str> },
    Default { bytes: Result<Vec<u8>, Misfit>, is_null: bool },
    Removed(TypeIndex),
}

/// A branch of the writer.
#[derive(Debug)]
pub(super) struct Branch {
    /// Its index in the reader's type, if that is a union.
    pub(super) index: Option<usize>,
    pub(super) step: StepIndex,
    /// The fields that it has in the writer's and in the reader's column.
    columns: [Option<String>; 2],
}

/// How well two types match, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    FullName,
    Alias,
    ShortName,
    Promotion,
}

/// Plans the pairs one after the other, since named types can form chains that are too long for the stack.
struct Planner<'a> {
    writer: &'a Schema,
    reader: &'a Schema,
    pairs: Vec<(TypeIndex, TypeIndex)>,
    indexes: BTreeMap<(TypeIndex, TypeIndex), StepIndex>,
}

impl Resolution {
    pub(in crate::decode) fn new(writer: &Schema, reader: Schema) -> Self {
        let mut planner = Planner { writer, reader: &reader, pairs: Vec::new(), indexes: BTreeMap::new() };
        planner.index_of(writer.root, reader.root);
        let mut steps = Vec::new();
        while let Some((from, to)) = planner.pairs.get(steps.len()).copied() {
            steps.push(planner.step(from, to).unwrap_or_else(Step::Fail));
        }
        Self { reader, steps }
    }

    /// Whether the roots of both schemas match.
    pub(in crate::decode) fn is_possible(&self) -> bool {
        let lacks_default = |member: &Member| matches!(member.origin, Origin::Default { bytes: Err(_), .. });
        match &self.steps[0] {
            Step::Fail(_) => false,
            Step::Record { members, .. } => !members.iter().any(lacks_default),
            _ => true,
        }
    }

    pub(in crate::decode) fn changes(&self) -> Changes {
        Changes(self.steps.iter().map(Step::node).collect())
    }
}

impl Planner<'_> {
    fn index_of(&mut self, from: TypeIndex, to: TypeIndex) -> StepIndex {
        *self.indexes.entry((from, to)).or_insert_with(|| {
            self.pairs.push((from, to));
            self.pairs.len() - 1
        })
    }

    fn step(&mut self, from: TypeIndex, to: TypeIndex) -> Result<Step, Misfit> {
        let written = self.writer.get(from);
        let wanted = self.reader.get(to);
        let misfit = || {
            Misfit::new(format!("the reader's {} can't hold the writer's {}", wanted.name(), written.name()))
        };
        Ok(match (written, wanted) {
            (Type::Union(all), _) => {
                let branches = all.iter().map(|branch| self.branch(all, *branch, to)).collect();
                Step::Union { branches, has_written_index: true }
            }
            (_, Type::Union(_)) => {
                let branch = self.branch(&[], from, to);
                branch.index.ok_or_else(misfit)?;
                Step::Union { branches: vec![branch], has_written_index: false }
            }
            _ if self.match_of(from, to).is_none() => return Err(misfit()),
            (Type::Record { fields: old, .. }, Type::Record { fields: new, .. }) => self.record(old, new),
            (Type::Enum { symbols: old, .. }, Type::Enum { symbols: new, default, .. }) => {
                enumeration(old, new, default.as_deref())
            }
            (Type::Array(old), Type::Array(new)) => Step::Array(self.index_of(*old, *new)),
            (Type::Map(old), Type::Map(new)) => Step::Map(self.index_of(*old, *new)),
            (Type::Int(_) | Type::Long(_), Type::Float) => Step::IntegerToFloat,
            (Type::Int(_) | Type::Long(_), Type::Double) => Step::IntegerToDouble,
            (Type::Float, Type::Double) => Step::FloatToDouble,
            _ => scalar(from, written, wanted),
        })
    }

    /// A branch that the reader lacks is paired with its whole type, and that step fails.
    fn branch(&mut self, written: &[TypeIndex], from: TypeIndex, to: TypeIndex) -> Branch {
        let wanted = if let Type::Union(all) = self.reader.get(to) { &**all } else { &[] };
        let matches =
            wanted.iter().enumerate().filter_map(|(index, one)| Some((self.match_of(from, *one)?, index)));
        let index = matches.min().map(|(_, index)| index);
        let to = index.map_or(to, |index| wanted[index]);
        let columns = [self.writer.field_of_branch(written, from), self.reader.field_of_branch(wanted, to)];
        Branch { index, step: self.index_of(from, to), columns: columns.map(|name| name.map(str::to_owned)) }
    }

    fn match_of(&self, from: TypeIndex, to: TypeIndex) -> Option<Match> {
        let written = self.writer.get(from);
        let wanted = self.reader.get(to);
        let mut aliases = self.reader.aliases.get(&to).into_iter().flatten();
        match (written, wanted) {
            (Type::Int(_), Type::Long(_))
            | (Type::Int(_) | Type::Long(_), Type::Float | Type::Double)
            | (Type::Float, Type::Double)
            | (Type::String, Type::Bytes(_))
            | (Type::Bytes(_), Type::String) => Some(Match::Promotion),
            (Type::Fixed { len: old, .. }, Type::Fixed { len: new, .. }) if old != new => None,
            _ if std::mem::discriminant(written) != std::mem::discriminant(wanted) => None,
            _ if written.name() == wanted.name() => Some(Match::FullName),
            _ if aliases.any(|alias| [written.name(), short(written.name())].contains(&&**alias)) => {
                Some(Match::Alias)
            }
            _ => (short(written.name()) == short(wanted.name())).then_some(Match::ShortName),
        }
    }

    fn record(&mut self, written: &[Field], wanted: &[Field]) -> Step {
        let places = places_in_java(written, wanted).unwrap_or_else(|| places_of(written, wanted));
        let mut missing = BTreeMap::from_iter(wanted.iter().enumerate());
        places.iter().flatten().for_each(|place| _ = missing.remove(place));
        let default = |(place, field): (usize, &Field)| {
            let is_null = field.default.as_deref() == Some("null") && self.reader.is_nullable(field.of);
            let origin = Origin::Default { bytes: self.reader.encode_default(field), is_null };
            Member { name: field.name.clone(), place: Some(place), origin }
        };
        let defaults: Vec<_> = missing.into_iter().map(default).collect();
        let mut defaults = defaults.into_iter().peekable();
        let mut members = Vec::new();
        for (field, place) in written.iter().zip(places) {
            members.extend(std::iter::from_fn(|| defaults.next_if(|default| default.place < place)));
            let new = place.map(|place| &wanted[place]);
            let origin = match new {
                Some(new) => {
                    Origin::Written { step: self.index_of(field.of, new.of), name: field.name.clone() }
                }
                None => Origin::Removed(field.of),
            };
            members.push(Member { name: new.unwrap_or(field).name.clone(), place, origin });
        }
        members.extend(defaults);
        let is_in_order = members.iter().filter_map(|member| member.place).is_sorted();
        Step::Record { members, is_in_order }
    }
}

/// Like [`places_of`], but an alias wins over a name. `None` if Java fails, since a wanted field gets two values or none.
/// Also if a renamed field's new name is another's alias: Java then renames it twice, against the specification.
fn places_in_java(written: &[Field], wanted: &[Field]) -> Option<Vec<Option<usize>>> {
    let names = wanted.iter().zip(0..).map(|(field, place)| (&field.name, place));
    let aliases =
        wanted.iter().zip(0..).flat_map(|(field, place)| field.aliases.iter().zip(std::iter::repeat(place)));
    let by_name: HashMap<_, usize> = names.chain(aliases).collect();
    let places = Vec::from_iter(written.iter().map(|field| by_name.get(&field.name).copied()));
    let mut filled = HashSet::new();
    let is_possible = places.iter().flatten().all(|place| filled.insert(*place))
        && wanted.iter().enumerate().all(|(place, field)| field.default.is_some() || filled.contains(&place));
    let is_final = |place: &usize| by_name.get(&wanted[*place].name) == Some(place);
    (is_possible && places.iter().flatten().all(is_final)).then_some(places)
}

/// Returns for each written field its index among the wanted ones. A name wins over an alias.
fn places_of(written: &[Field], wanted: &[Field]) -> Vec<Option<usize>> {
    let mut unclaimed: HashMap<&str, usize> = written.iter().map(|field| &*field.name).zip(0..).collect();
    let by_name = Vec::from_iter(wanted.iter().map(|field| unclaimed.remove(&*field.name)));
    let mut places = vec![None; written.len()];
    for (place, (field, index)) in wanted.iter().zip(by_name).enumerate() {
        if let Some(index) =
            index.or_else(|| field.aliases.iter().find_map(|alias| unclaimed.remove(&**alias)))
        {
            places[index] = Some(place);
        }
    }
    places
}

fn enumeration(written: &[Box<str>], wanted: &[Box<str>], default: Option<&str>) -> Step {
    let indexes: HashMap<&str, usize> = wanted.iter().map(|symbol| &**symbol).zip(0..).collect();
    let symbols = written.iter().map(|symbol| {
        let index = indexes.get(&**symbol).or_else(|| indexes.get(default?)).copied();
        index.ok_or_else(|| Misfit::new(format!("the reader's enum lacks {symbol}, and has no default")))
    });
    let takes_default = default.is_some() && written.iter().any(|symbol| !indexes.contains_key(&**symbol));
    Step::Enum {
        symbols: symbols.collect(),
        change: if takes_default { Change::Value } else { Change::Nothing },
    }
}

/// Registries ignore logical types. Java would read milliseconds as microseconds, but fastavro keeps the meaning, and so do we.
fn scalar(of: TypeIndex, written: &Type, wanted: &Type) -> Step {
    use Logical::{Decimal, LocalTimestamp, Timestamp};
    let change = match [written, wanted].map(|one| one.annotation().map(|annotation| annotation.logical)) {
        [Some(Decimal { scale: old, .. }), Some(Decimal { scale: new, .. })] if old == new => Change::Nothing,
        [Some(Timestamp(old)), Some(LocalTimestamp(new))]
        | [Some(LocalTimestamp(old)), Some(Timestamp(new))]
            if old == new =>
        {
            Change::Value
        }
        [Some(from), Some(to)] if from != to => return Step::Rescale { of, from, to },
        [from, to] if from == to && matches!(written, Type::String) == matches!(wanted, Type::String) => {
            Change::Nothing
        }
        _ => Change::Value,
    };
    Step::Copy { of, change }
}

impl Step {
    fn node(&self) -> Node {
        let mut node = Node::default();
        match self {
            Self::Copy { change, .. } | Self::Enum { change, .. } => node.change = *change,
            Self::IntegerToFloat
            | Self::IntegerToDouble
            | Self::FloatToDouble
            | Self::Rescale { .. }
            | Self::Fail(_) => {
                node.change = Change::Value;
            }
            Self::Array(step) | Self::Map(step) => node.links.push(Link::items(None, *step)),
            Self::Record { members, .. } => members.iter().for_each(|member| member.add_to(&mut node)),
            Self::Union { branches, .. } => {
                for Branch { step, columns: [old, new], .. } in branches {
                    if old != new {
                        node.change = Change::Column;
                    }
                    // A path of a table names the branch, and a path of a filter doesn't.
                    node.links.push(if old.is_some() {
                        Link::items(None, *step)
                    } else {
                        Link::single(None, *step)
                    });
                }
            }
        }
        node
    }
}

impl Member {
    fn add_to(&self, node: &mut Node) {
        let own = self.name.to_string();
        match &self.origin {
            Origin::Written { step, name } if *name == self.name => {
                node.links.push(Link::single(Some(own), *step));
            }
            Origin::Written { name, .. } => node.changed_fields.extend([own, name.to_string()]),
            Origin::Default { is_null: true, .. } => {}
            Origin::Default { .. } | Origin::Removed(_) => node.changed_fields.push(own),
        }
    }
}
