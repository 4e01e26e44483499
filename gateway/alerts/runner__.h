/* A runner evaluates one rule. All of it belongs to the supervisor's thread. Times are cluster time. */
#ifndef GATEWAY_ALERTS_RUNNER___H
#define GATEWAY_ALERTS_RUNNER___H

#include <uthash.h>

#include "core/base/memory/buf.h"
#include "gateway/alerts/store__.h"
#include "protocol/alerts/episodes.h"
#include "protocol/alerts/records.h"
#include "protocol/alerts/rule.h"

enum alert_state { ALERT_OPEN, ALERT_CLOSED, ALERT_RETRACTED };
enum alert_page { PAGE_NONE, PAGE_DUE, PAGE_SENT };

/* An episode as it is stored, or will be. */
struct alert {
    struct subject *subject;
    struct alert *next;      /* of its subject, the latest to be found first */
    struct alert *next_task; /* while `has_task` */
    char *id;                /* its object's key */
    enum alert_state state;
    enum alert_page page;
    struct episode_reading cause; /* its time is the start */
    uint64_t end;                 /* 0 while it is open */
    uint64_t judged;              /* the version of the last reading that was no news */
    uint64_t held_at;             /* the time of its newest reading that holds; 0 after a start */
    uint64_t page_ns, keep_ns;    /* when the webhook is called, and the evidence copied */
    uint64_t store_ns;            /* when a write that has failed is repeated */
    uint8_t failures;             /* of the webhook */
    uint8_t keep_passes;          /* that are left */
    bool is_stored, is_changed, has_task;
    bool is_frozen; /* retention has removed its cause, so its start is final */
    bool is_taken;  /* only within settle__episodes */
};

/* Event times at which readings have changed. `to` is 0 if none has. */
struct changes {
    uint64_t from, to;
    uint64_t since; /* the commit timestamp of the first */
    uint64_t due_ns;
};

/* A watched key. */
struct subject {
    char *key;
    struct alert *alerts;
    bool by_commit; /* its clock is relative, so commit timestamps stand for its event times */
    bool is_live;   /* `live` has had all its readings up to `passed` */
    struct episodes live;
    struct episode_reading passed;
    struct changes arrived;    /* after `passed` */
    struct changes late, past; /* before it: of the last minutes, and older */
    uint64_t due_ns;           /* when the time alone changes an episode; 0: never */
    UT_hash_handle hh;
};

struct runner {
    struct alert_store *store;
    char *name;
    json_t *entry; /* in the object of all rules */
    struct alert_rule rule;
    uint64_t defined_ns; /* when the condition was last changed */
    uint64_t pages_ns;   /* readings that were committed before this page nobody */
    uint64_t position;   /* the alerts reflect all commits up to here; 0: not even the history */
    uint64_t started_ns, closed_ns, retry_ns;
    uint64_t changed_ns; /* the commit timestamp of the last change that the watch has brought */
    struct sluice_watch *watch;
    bool is_loaded, has_gap;
    bool has_news; /* since the last step began */
    struct subject *subjects;
    struct alert *tasks; /* those that wait for a write, the webhook or their evidence */
    struct webhook_call *call;
    struct alert *calling;
    bool has_usable, has_unusable; /* readings */
    char error[ALERTS_WHY_BYTES], webhook_error[ALERTS_WHY_BYTES];
    uint64_t error_ns;
};

/* runner.c. `status` is what runner__status gave an earlier runner of the rule, or NULL. NULL: it is no valid rule. */
struct runner *runner__create(struct alert_store *store, const char *name, json_t *entry, const json_t *status);
/* Waits for its call of the webhook, and records that. */
void runner__destroy(struct runner *self);
/* Does what is urgent, and one step of other work. Returns when it has more to do. */
uint64_t runner__step(struct runner *self, bool may_page);
json_t *runner__status(struct runner *self);

/* subjects.c */
struct subject *subjects__find(struct runner *runner, const char *key, size_t size);
/* Notes that the key's readings in that span of event times have changed with this commit. */
void subjects__note(struct runner *runner, struct subject *self, uint64_t from, uint64_t to, uint64_t commit);
/* Loads the alerts and the keys, and starts the watch. */
bool subjects__start(struct runner *runner);
void subjects__free(struct runner *runner);

/* scan.c. The first follows a key to its newest reading; the second finds the episodes around `changes` again. */
bool scan__arrived(struct runner *runner, struct subject *subject);
bool scan__changes(struct runner *runner, struct subject *subject, struct changes *changes);

/* settle.c: makes the subject's alerts between those times equal to the episodes. Only the last one can be open. */
struct found {
    uint64_t from, to;
    struct bytes episodes;
    bool is_last_open;
};
bool settle__episodes(struct runner *runner, struct subject *subject, const struct found *found);

/* record.c. NULL: the object is no alert, or there is no memory. */
struct alert *record__read(struct runner *runner, const struct sluice_object *object);
struct alert *record__create(struct runner *runner, struct subject *subject, struct episode_reading cause);
/* Queues it, so that runner__step stores it and does what else is due. */
void record__changed(struct runner *runner, struct alert *alert);
json_t *record__value(const struct runner *runner, const struct alert *alert);
bool record__store(struct runner *runner, struct alert *alert);

/* evidence.c */
void evidence__plan(struct runner *runner, struct alert *alert);
bool evidence__copy(struct runner *runner, struct alert *alert);

#endif
