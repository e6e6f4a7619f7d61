//! Joins the requests that many threads make about single topics. So each topic's steps read as a sequence, and a thousand topics
//! still take few round trips.

use std::collections::HashMap;

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::client::{ClientError, Cluster, ConfigChanges, GrantedTopic, Intent, WantedTopic};
use crate::jobs::refused_configs::is_refusal;
use crate::opened::options::topic_configs::CLEANUP_POLICY;
use crate::threads::side_by_side::Crew;

/// Its threads mostly wait for one shared request.
pub(super) const ADMIN_CREW: Crew = Crew { threads: 128, waiting: usize::MAX };

/// Creates and changes topics, or asks whether it could.
pub(super) struct Admin<'a> {
    cluster: &'a Cluster,
    intent: Intent,
    creations: Joint<WantedTopic, Result<GrantedTopic, ClientError>>,
    changes: Joint<(String, ConfigChanges), Result<(), ClientError>>,
}

/// One kind of request. The questions that come while one is under way share the next.
struct Joint<Q, A> {
    queue: Mutex<Queue<Q, A>>,
    answered: Condvar,
}

struct Queue<Q, A> {
    questions: Vec<Q>,
    /// The number of questions before those that wait.
    taken: usize,
    /// By the number of their question.
    answers: HashMap<usize, A>,
    is_under_way: bool,
}

impl<'a> Admin<'a> {
    pub(super) fn new(cluster: &'a Cluster, intent: Intent) -> Self {
        Self { cluster, intent, creations: Joint::new(), changes: Joint::new() }
    }

    pub(super) fn create(&self, topic: WantedTopic) -> Result<GrantedTopic, ClientError> {
        self.creations.ask(topic, |topics| self.cluster.request_topics(topics, self.intent))
    }

    /// Confluent Cloud lets a topic get from `delete` to `compact,delete` only by way of `compact`.
    pub(super) fn alter(&self, topic: &str, changes: &ConfigChanges) -> Result<(), ClientError> {
        let send = |changes| {
            self.changes.ask((topic.to_owned(), changes), |all| self.cluster.alter_configs(all, self.intent))
        };
        let has_both = matches!(changes.get(CLEANUP_POLICY), Some(Some(policy)) if policy.contains(','));
        match send(changes.clone()) {
            Err(error) if has_both && is_refusal(&error) => {
                let mut first_step = changes.clone();
                first_step.insert(CLEANUP_POLICY.to_owned(), Some("compact".to_owned()));
                send(first_step).map_err(|_| error)?;
                if self.intent == Intent::Change { send(changes.clone()) } else { Ok(()) }
            }
            result => result,
        }
    }
}

impl<Q, A> Joint<Q, A> {
    fn new() -> Self {
        let queue = Queue { questions: Vec::new(), taken: 0, answers: HashMap::new(), is_under_way: false };
        Self { queue: Mutex::new(queue), answered: Condvar::new() }
    }

    /// `send` must return one answer for each question.
    fn ask(&self, question: Q, send: impl Fn(&[Q]) -> Vec<A>) -> A {
        let mut queue = self.queue.lock();
        let number = queue.taken + queue.questions.len();
        queue.questions.push(question);
        loop {
            if let Some(answer) = queue.answers.remove(&number) {
                return answer;
            }
            if queue.is_under_way {
                self.answered.wait(&mut queue);
                continue;
            }
            let questions = std::mem::take(&mut queue.questions);
            let first = queue.taken;
            queue.taken += questions.len();
            queue.is_under_way = true;
            let answers = MutexGuard::unlocked(&mut queue, || send(&questions));
            queue.answers.extend((first..).zip(answers));
            queue.is_under_way = false;
            self.answered.notify_all();
        }
    }
}
