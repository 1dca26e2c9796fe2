//! The path of a request.

/// The first four segments of `path`, enough to recognise a route of three. Like a gateway, this ignores surplus slashes.
pub(crate) fn first_segments(path: &[u8]) -> [Option<&[u8]>; 4] {
    let mut segments = path.split(|byte| *byte == b'/').filter(|segment| !segment.is_empty());
    [(); 4].map(|()| segments.next())
}
