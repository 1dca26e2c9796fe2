//! Routes out of an *announced* zone, which routes already avoid (it is *in force*) although it does not apply yet. A drone may still fly
//! there, so leaving it is no reason to cross a zone that applies.

use super::NoFly;
use super::fence::Routing;
use super::geometry::Xy;
use crate::geo::Point;
use crate::way::Way;

impl NoFly {
    /// Whether two results of [`in_force`](Self::in_force) give the same routes: they are equal, and the same of their zones apply.
    #[must_use]
    pub fn routes_like(&self, other: &Self) -> bool {
        self == other && self.applying() == other.applying()
    }

    /// Whether some of these zones do not apply at `now`, Unix seconds.
    pub(crate) fn has_announced(&self, now: f64) -> bool {
        let timed = self.checked.as_deref().map_or(&[][..], |checked| checked.in_force.timed());
        timed.iter().any(|zone| !self.zones()[*zone].applies(now, now))
    }

    /// Whether `from` is only in announced zones, and the straight line to `exit` crosses a zone that applies.
    pub(crate) fn is_exit_closed(&self, from: Point, exit: Point) -> bool {
        let applying = self.applying_around(from);
        applying.as_ref().and_then(Self::router).is_some_and(|router| {
            let on_map = |point| Xy::of(&router.exact.plane, point);
            !router.exact.is_free(on_map(from), on_map(exit))
        })
    }

    /// The zones that apply, if there are any and `point` is only in announced ones.
    pub(super) fn applying_around(&self, point: Point) -> Option<Self> {
        self.applying().filter(|applying| self.zone_of(point).is_some() && applying.zone_of(point).is_none())
    }

    /// The replacement for `way` if its exit is closed: it heads for `to` around the zones that apply, until it is outside all zones. Heading for
    /// the nearest exit could lead in circles, because that changes on the way.
    pub(super) fn around_applying(&self, routing: Routing, way: &Way, to: Point) -> Option<Way> {
        let (from, _) = way.pieces().next().filter(|(from, exit)| self.is_exit_closed(*from, *exit))?;
        let (legal, exact) = (self.applying()?.route(routing, from, to), &self.router()?.exact);
        let outside =
            (legal.pieces().enumerate()).find_map(|(passed, (a, b))| Some((passed, *exact.free_places(a, b).first()?)));
        let Some((passed, place)) = outside else {
            return Some(legal);
        };
        let onward = self.route(routing, place, to);
        Some(if onward.exists() {
            Way::through(from, [&legal.bends()[..passed], &[place], onward.bends()].concat(), to)
        } else {
            Way::none(from, from)
        })
    }

    fn applying(&self) -> Option<Self> {
        self.applying.is_some().then(|| Self { checked: self.applying.clone(), applying: None, known: None })
    }
}
