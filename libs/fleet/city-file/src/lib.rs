//! Reads a city from GeoJSON, ED-269 and ED-318 files, without I/O.
