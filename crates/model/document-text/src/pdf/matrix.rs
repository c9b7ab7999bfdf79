//! The transformations between the coordinate systems of a PDF (ISO 32000-1 §8.3.4).

use lopdf::Object;

/// The images of the two unit vectors, and of the origin.
#[derive(Clone, Copy)]
pub(super) struct Matrix([f32; 6]);

impl Matrix {
    pub(super) const IDENTITY: Self = Self([1.0, 0.0, 0.0, 1.0, 0.0, 0.0]);

    /// Returns the matrix of six numbers, and the identity for anything else.
    pub(super) fn of(numbers: &[Object]) -> Self {
        let numbers: Vec<f32> = numbers.iter().filter_map(|number| number.as_float().ok()).collect();
        numbers.try_into().map_or(Self::IDENTITY, Self)
    }

    /// Returns the transformation that applies this one, and then `outer`.
    pub(super) fn then(self, outer: Self) -> Self {
        let [a, b, c, d, e, f] = self.0;
        let (a, b) = outer.turn(a, b);
        let (c, d) = outer.turn(c, d);
        let (e, f) = outer.moved(e, f).origin();
        Self([a, b, c, d, e, f])
    }

    /// Moves the origin, by distances in the inner system.
    pub(super) fn moved(self, x: f32, y: f32) -> Self {
        let [a, b, c, d, e, f] = self.0;
        let (x, y) = self.turn(x, y);
        Self([a, b, c, d, e + x, f + y])
    }

    pub(super) fn origin(self) -> (f32, f32) {
        let [.., e, f] = self.0;
        (e, f)
    }

    /// Returns the inner coordinates of an outer point. They are not finite if the matrix has no inverse.
    pub(super) fn locate(self, point: (f32, f32)) -> (f32, f32) {
        let [a, b, c, d, e, f] = self.0;
        let x = point.0 - e;
        let y = point.1 - f;
        let determinant = a * d - b * c;
        ((x * d - y * c) / determinant, (y * a - x * b) / determinant)
    }

    fn turn(self, x: f32, y: f32) -> (f32, f32) {
        let [a, b, c, d, ..] = self.0;
        (a * x + c * y, b * x + d * y)
    }
}
