//! Compiles only while the released paths of moved items still resolve.

#![expect(unused_imports, reason = "resolving the imports is the test")]

use kvfront::EtcdArgs;
use kvfront::answers::{Found, OpAnswer, OpError};
use kvfront::coordinator::{Front as _, Fronts as _};
use kvfront::front::{ClientRequest, Front, KeyCommand, NotStarted};
use kvfront::fronts::Fronts;
use kvfront::metrics::FrontMetrics;
use kvfront::model::answers::OpAnswer as _;
use kvfront::ring::VNODES_PER_NODE;
