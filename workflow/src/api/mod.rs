//! The HTTP API below `/api/v1`. `routes` is the table from which its document is derived; the other modules hold the handlers.

mod app;
mod approvals;
mod bulk;
mod callbacks;
mod definitions;
mod deletion;
mod document_body;
mod events;
mod export;
mod items;
mod manual_actions;
mod paging;
mod routes;
mod services;
mod statistics;
mod steps;
mod validation;
mod webhooks;
mod workflows;

pub(crate) use app::App;
pub(crate) use routes::routes;
