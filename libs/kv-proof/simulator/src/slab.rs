//! A slab: stores values under ids that are never reused.

/// Identifies a value in a [`Slab`]. It stays invalid after the value has been removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Id {
    slot: u32,
    turn: u32,
}

impl std::fmt::Display for Id {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "#{}.{}", self.slot, self.turn)
    }
}

/// Values by [`Id`].
#[derive(Debug)]
pub(crate) struct Slab<T> {
    slots: Vec<(u32, Option<T>)>,
    free: Vec<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self { slots: Vec::new(), free: Vec::new() }
    }
}

impl<T> Slab<T> {
    /// Empties the slab but keeps its memory.
    pub(crate) fn clear(&mut self) {
        self.slots.clear();
        self.free.clear();
    }

    pub(crate) fn insert(&mut self, value: T) -> Id {
        if let Some(slot) = self.free.pop() {
            let (turn, entry) = &mut self.slots[slot as usize];
            *entry = Some(value);
            return Id { slot, turn: *turn };
        }
        self.slots.push((0, Some(value)));
        let slot = u32::try_from(self.slots.len() - 1).unwrap_or(u32::MAX);
        Id { slot, turn: 0 }
    }

    pub(crate) fn get_mut(&mut self, id: Id) -> Option<&mut T> {
        let (turn, value) = self.slots.get_mut(id.slot as usize)?;
        if *turn == id.turn { value.as_mut() } else { None }
    }

    pub(crate) fn get(&self, id: Id) -> Option<&T> {
        let (turn, value) = self.slots.get(id.slot as usize)?;
        if *turn == id.turn { value.as_ref() } else { None }
    }

    pub(crate) fn remove(&mut self, id: Id) -> Option<T> {
        let (turn, value) = self.slots.get_mut(id.slot as usize)?;
        if *turn != id.turn {
            return None;
        }
        let value = value.take()?;
        *turn += 1;
        self.free.push(id.slot);
        Some(value)
    }

    /// The ids of all values that `is_selected` accepts, in the order of their slots.
    pub(crate) fn ids(&self, is_selected: impl Fn(&T) -> bool) -> Vec<Id> {
        let all = (0..).zip(&self.slots);
        all.filter(|(_, (_, value))| value.as_ref().is_some_and(&is_selected))
            .map(|(slot, (turn, _))| Id { slot, turn: *turn })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_stays_invalid_after_removal() {
        let mut slab = Slab::default();
        let first = slab.insert('a');
        assert_eq!(slab.remove(first), Some('a'));
        let second = slab.insert('b');
        assert_eq!(slab.remove(first), None);
        assert_eq!(slab.get(first), None);
        assert_eq!(slab.get(second), Some(&'b'));
        assert_eq!(slab.ids(|_| true), [second]);
    }
}
