//! Reading and following logs while a broker appends, rolls, compacts and deletes.

mod churn;
mod events;
mod follow;
mod load;
mod periods;
mod race;
mod running_broker;
mod sharing;
mod tables;
