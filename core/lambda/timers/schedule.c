/* The thread that fires timers, and deletes the state of removed lambdas.
 *
 * A feed on its lambda's state shard has a schedule: the pending timers by due time, from one listing and the feed's
 * versions. A schedule may be stale, because firing is a write that is conditional on the timer's version. The reactor
 * hands everything over through a list without locks. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/open_windows.h"
#include "core/lambda/patience.h"
#include "core/lambda/timers/downtime__.h"
#include "core/lambda/timers/upstream__.h"
#include "core/lambda/timers/window_queues__.h"
#include "core/lambda/watermarks/windows__.h"
#include "protocol/lambda/window_origin.h"

#include <uthash.h>

#define BATCH_MAX      256u
#define CALL_NS        (1 * NS_PER_S)
#define LIST_NS        (10 * NS_PER_S) /* for each page */
#define RETRY_NS       (20 * NS_PER_MS)
#define RETRY_MAX_NS   (250 * NS_PER_MS)
#define SLEEP_MAX_NS   (1 * NS_PER_S) /* while timers are pending: the wall clock may step */
#define UNFIRED_NS     (4 * NS_PER_S) /* a timer that cannot be fired is tried again within this time */
#define CATCH_UP_NS    (60 * NS_PER_S)
#define CATCH_UP_TICKS 100u
#define SWEEP_AFTER_NS (3 * NS_PER_S) /* the last runs of a removed lambda have committed by then */

struct message {
    struct message *next;
    enum { MESSAGE_BEGIN, MESSAGE_END, MESSAGE_VERSION, MESSAGE_CHORE } kind;
    struct lambda__schedule *schedule;
};

/* A version of a timer. */
struct pending {
    struct message message;
    UT_hash_handle hh;
    uint64_t version; /* 0: a periodic timer that is yet to be created */
    uint64_t revision;
    uint64_t wake_ns;  /* wall clock; 0: the version ends the timer */
    uint64_t final_at; /* of a window that awaits sources: see windows_final_at; 0: not known yet */
    struct window_timing timing;
    uint64_t start; /* of a window; otherwise UINT64_MAX */
    size_t place;   /* in the heap */
    size_t key_size, value_size;
    char bytes[]; /* key, value */
};

struct lambda__schedule {
    struct message begin, end;
    struct lambda__schedule *next;
    struct lambda *lambda, *canary; /* references */
    uint64_t list_ns;               /* when to list the timers; 0: they are complete */
    struct pending *table, **heap;
    struct upstream *upstreams;
    struct window_queue *queues;
    size_t count, capacity;
    uint64_t restored;     /* the time of the store's backup, or 0 */
    size_t restored_count; /* of the windows that began before it */
    atomic_bool has_restored;
};

/* Deletes the keys below a prefix, or without one creates the state pool. */
struct chore {
    struct message message;
    struct chore *next;
    const struct lambda__slot *slot;
    uint64_t at_ns;
    struct lambda__state_key prefix;
};

struct lambda__scheduler {
    struct lambda_host *host;
    pthread_t thread;
    sem_t wake;
    atomic_bool stop;
    struct downtime *downtime;
    atomic_bool has_fan_ins, downtime_changed;
    _Atomic(struct message *) intake; /* the newest first */
    struct lambda__schedule *schedules;
    struct chore *chores;
    struct lambda_state_write writes[BATCH_MAX];
    struct firing {
        struct pending *pending;
        char key[WIRE_KEY_BYTES_MAX + 1];
        uint8_t value[LAMBDA__TIMER_BYTES];
    } firings[BATCH_MAX];
};

/* --- A schedule ---------------------------------------------------------------------------------------------------*/

static void heap_put(struct lambda__schedule *self, size_t place, struct pending *pending)
{
    for (; place > 0 && pending->wake_ns < self->heap[(place - 1) / 2]->wake_ns; place = (place - 1) / 2)
        (self->heap[place] = self->heap[(place - 1) / 2])->place = place;
    for (size_t child; (child = 2 * place + 1) < self->count; place = child) {
        child += child + 1 < self->count && self->heap[child + 1]->wake_ns < self->heap[child]->wake_ns;
        if (pending->wake_ns <= self->heap[child]->wake_ns)
            break;
        (self->heap[place] = self->heap[child])->place = place;
    }
    (self->heap[place] = pending)->place = place;
}

static struct pending *take_out(struct lambda__schedule *self, struct pending *pending)
{
    HASH_DEL(self->table, pending); // NOLINT(clang-analyzer-*): the table holds it
    self->restored_count -= pending->start < self->restored;
    if (pending->place < --self->count)
        heap_put(self, pending->place, self->heap[self->count]);
    return pending;
}

/* Takes it. Without memory the timers are listed again. */
static void learn(struct lambda__schedule *self, struct pending *pending)
{
    struct pending *known = NULL;
    if (pending != NULL && self->count == self->capacity) {
        struct pending **grown = reallocarray(self->heap, 2 * self->capacity + 16, sizeof(struct pending *));
        self->capacity = grown != NULL ? 2 * self->capacity + 16 : self->capacity;
        self->heap = grown != NULL ? grown : self->heap;
    }
    if (pending == NULL || self->count == self->capacity) {
        self->list_ns = clock_realtime_ns() + RETRY_MAX_NS;
        free(pending);
        return;
    }
    HASH_FIND(hh, self->table, pending->bytes, pending->key_size, known);
    bool news = known == NULL || known->revision < pending->revision;
    if (news && known != NULL)
        free(take_out(self, known));
    if (!news || pending->wake_ns == 0) {
        free(pending);
        return;
    }
    HASH_ADD_KEYPTR(hh, self->table, pending->bytes, pending->key_size, pending);
    self->restored_count += pending->start < self->restored;
    heap_put(self, self->count++, pending);
}

/* `timer` is NULL for a version that ends it. */
static struct pending *pending_create(struct slice key, const struct lambda__timer *timer, uint64_t version,
                                      uint64_t revision)
{
    uint8_t value[LAMBDA__TIMER_BYTES];
    size_t size = timer == NULL ? 0 : lambda__timer_write(timer, value);
    struct pending *self = malloc(sizeof(*self) + key.size + size);
    if (self == NULL)
        return NULL;
    *self = (struct pending){.version = version, .revision = revision, .key_size = key.size, .value_size = size};
    memcpy(self->bytes, key.data, key.size);
    if (timer == NULL)
        return self;
    memcpy(self->bytes + key.size, value, size);
    self->start = timer->timed.kind == LAMBDA__WINDOW ? timer->head.since : UINT64_MAX;
    self->wake_ns = version == 0 ? 0 : timer->head.due;
    if (timer->timed.kind == LAMBDA__EVERY && timer->head.fired)
        self->wake_ns = lambda__timed_next_tick(timer->text, &timer->timed, self->wake_ns);
    self->wake_ns++;
    return self;
}

static struct lambda_call call_of(const struct lambda__slot *slot, uint64_t within_ns)
{
    return (struct lambda_call){.lambda = slot->name,
                                .deadline_ns = clock_monotonic_ns() + within_ns + patience_ns(slot->host)};
}

/* `call_ns` is how long the next attempt may take. The status OK stands for a window that waits for its upstream. */
static void note_unfired(struct lambda__slot *slot, uint64_t due, enum sluice_status status, uint64_t call_ns)
{
    const uint64_t now = clock_monotonic_ns();
    pthread_mutex_lock(&slot->host->lock);
    if (due <= slot->unfired.due || now >= slot->unfired.until_ns)
        slot->unfired = (struct lambda__unfired){
            .due = due, .until_ns = now + call_ns + patience_ns(slot->host) + UNFIRED_NS, .status = status};
    pthread_mutex_unlock(&slot->host->lock);
}

/* Firing a timer without a value removes it. The next listing then starts a periodic one again. */
static void remove_lost(struct lambda__schedule *self, const struct lambda_object *object)
{
    struct pending *pending =
        pending_create((struct slice){object->key, object->key_size}, NULL, object->version, object->revision);
    if (pending != NULL)
        pending->wake_ns = 1;
    learn(self, pending);
    self->list_ns = clock_realtime_ns() + CALL_NS;
    lambda__count(self->lambda->slot, "lost_state", 1);
    lambda__print(self->lambda->slot, "the timer %.*s is corrupt on all replicas, and is removed",
                  (int)object->key_size, object->key);
}

/* A timer that has fired is fired again, in case no feed will offer that version. This voids the earlier event. */
static bool listed(void *arg, const struct lambda_object *object)
{
    struct lambda__timer timer;
    if (object->value == NULL)
        remove_lost(arg, object);
    else if (lambda__timer_read(&timer, object->value, object->value_size))
        learn(arg,
              pending_create((struct slice){object->key, object->key_size}, &timer, object->version, object->revision));
    return true;
}

static void add_periodic(struct lambda__schedule *self, const struct lambda *lambda)
{
    for (size_t i = 0; lambda != NULL && i < lambda->wanted_count; i++) {
        struct lambda__timer timer;
        struct lambda__timer_name name;
        struct lambda__state_key key;
        if (lambda->wanted[i].kind != MAP_WATCH_TIMED || !lambda__timer_init(&timer, lambda->wanted[i].text, "") ||
            timer.timed.kind != LAMBDA__EVERY)
            continue;
        timer.head.due = lambda__timed_next_tick(timer.text, &timer.timed, clock_realtime_ns());
        lambda__timer_name(&timer, &name);
        lambda__state_key(lambda, name.text, &key);
        learn(self, pending_create((struct slice){key.text, key.size}, &timer, 0, 0));
    }
}

static void list(const struct lambda_env *env, struct lambda__schedule *self)
{
    const struct lambda_call call = call_of(self->lambda->slot, LIST_NS);
    struct lambda__state_key prefix;
    lambda__state_prefix(self->lambda->first_name, self->lambda->identity, &prefix);
    prefix.text[prefix.size++] = LAMBDA__STATE_TIMER;
    self->list_ns = 0;
    enum sluice_status status = env->state_list(env->arg, &call, prefix.text, prefix.size, true, listed, self);
    if (status != SLUICE_OK) {
        note_unfired(self->lambda->slot, 0, status, LIST_NS);
        self->list_ns = clock_realtime_ns() + RETRY_MAX_NS;
        return;
    }
    add_periodic(self, self->lambda);
    add_periodic(self, self->canary);
}

static void next_tick(const struct lambda__schedule *self, struct lambda__timer *timer, uint64_t now)
{
    uint64_t period = timer->timed.span;
    uint64_t kept = CATCH_UP_TICKS * period > CATCH_UP_NS ? CATCH_UP_TICKS * period : CATCH_UP_NS;
    if (timer->head.fired)
        timer->head.due = lambda__timed_next_tick(timer->text, &timer->timed, timer->head.due);
    if (now <= timer->head.due || now - timer->head.due < kept + period)
        return;
    uint64_t skipped = (now - timer->head.due - kept) / period;
    timer->head.due = lambda__timed_next_tick(timer->text, &timer->timed, timer->head.due + skipped * period - 1);
    lambda__print(self->lambda->slot, "%llu ticks of \"%s\" are skipped: the lambda was too far behind",
                  (unsigned long long)skipped, timer->text);
}

static struct lambda_state_write write_of(const struct lambda__schedule *self, struct firing *firing, uint64_t now)
{
    const struct pending *pending = firing->pending;
    struct lambda_state_write write = {
        .key = pending->bytes, .key_size = pending->key_size, .if_version = pending->version};
    struct lambda__timer timer;
    bool valid = lambda__timer_read(&timer, pending->bytes + pending->key_size, pending->value_size);
    bool periodic = valid && timer.timed.kind == LAMBDA__EVERY;
    if (!valid || (periodic && !lambda__timed_handles(self->lambda, timer.text, "") &&
                   !lambda__timed_handles(self->canary, timer.text, "")))
        return write;
    if (periodic)
        next_tick(self, &timer, now);
    timer.head.fired = pending->version != 0;
    write.content_type = LAMBDA__TIMER_TYPE;
    write.value = firing->value;
    write.value_size = lambda__timer_write(&timer, firing->value);
    write.after = timer.head.fired ? timer.head.due : 0;
    bool canary = self->canary != NULL && lambda__watched(self->canary, timer.key, timer.head.key_size);
    if (timer.timed.kind == LAMBDA__TIMER && timer.head.key_size > 0 &&
        (canary || lambda__watched(self->lambda, timer.key, timer.head.key_size))) {
        write.awaited = memcpy(firing->key, timer.key, timer.head.key_size + 1U);
        write.awaited_since = timer.head.since;
    }
    return write;
}

static uint64_t retry_time(uint64_t due, uint64_t now)
{
    uint64_t pause = RETRY_NS + (now > due ? now - due : 0) / 4;
    /* Timers that wait for long share their wake-ups. */
    return pause < RETRY_MAX_NS ? now + pause : (now + RETRY_MAX_NS) / RETRY_NS * RETRY_NS;
}

/* Must a window still wait for its pool's sources, or for the lambdas that feed it? If not, it fires after `*after`,
 * which covers what they have written. Only the second wait has no limit, and lowers `*waiting` to its due time. */
static bool awaits_inputs(struct lambda__schedule *self, struct pending *pending, struct lambda__timer *window,
                          uint64_t *after, uint64_t *waiting)
{
    if (lambda__window_awaits_sources(window)) {
        if (pending->final_at == 0)
            pending->final_at = windows_final_at(self->lambda->host, window->key, window->head.due, &pending->timing);
        if (pending->final_at == 0)
            return true;
        *after = window->head.due = MAX(window->head.due, pending->final_at);
    }
    if (window->upstream[0] == '\0' || upstream__passed(&self->upstreams, self->lambda->slot, window, after))
        return false;
    *waiting = MIN(*waiting, *after);
    return true;
}

/* When to look at a due timer again; 0: it fires now. */
static uint64_t postponed(struct lambda__schedule *self, struct pending *pending, uint64_t *after, uint64_t *waiting)
{
    struct lambda__timer timer;
    if (!lambda__timer_read(&timer, pending->bytes + pending->key_size, pending->value_size) || timer.head.fired ||
        timer.timed.kind != LAMBDA__WINDOW)
        return 0;
    uint64_t wake_ns = window_queues_turn(self->queues, &timer, clock_realtime_ns());
    if (wake_ns == 0 && awaits_inputs(self, pending, &timer, after, waiting))
        wake_ns = retry_time(*after, clock_realtime_ns());
    window_queues_note(&self->queues, &timer, wake_ns);
    return wake_ns;
}

static void fire(struct lambda__scheduler *scheduler, struct lambda__schedule *self, uint64_t now)
{
    const struct lambda_env *env = &scheduler->host->options.env;
    size_t count = 0;
    uint64_t waiting = UINT64_MAX; /* the earliest due time of a window that waits */
    for (size_t seen = 0; seen < BATCH_MAX && self->count > 0 && self->heap[0]->wake_ns <= now; seen++) {
        struct pending *pending = scheduler->firings[count].pending = take_out(self, self->heap[0]);
        struct lambda_state_write *write = &scheduler->writes[count];
        *write = write_of(self, &scheduler->firings[count], now);
        const uint64_t wake_ns = postponed(self, pending, &write->after, &waiting);
        if (wake_ns != 0) {
            pending->wake_ns = wake_ns;
            learn(self, pending);
        } else {
            count++;
        }
    }
    if (waiting != UINT64_MAX)
        note_unfired(self->lambda->slot, waiting, SLUICE_OK, CALL_NS);
    if (count == 0)
        return;
    const struct lambda_call call = call_of(self->lambda->slot, CALL_NS);
    env->state_write(env->arg, &call, scheduler->writes, count);
    now = clock_realtime_ns();
    for (size_t i = 0; i < count; i++) {
        const struct lambda_state_write *write = &scheduler->writes[i];
        struct pending *pending = scheduler->firings[i].pending;
        pending->wake_ns = retry_time(write->after, now);
        /* The feed offers the version that has taken its place. */
        if (write->status == SLUICE_OK || write->status == SLUICE_CONDITION_FAILED ||
            write->status == SLUICE_NOT_FOUND || write->status == SLUICE_DELETED) {
            free(pending);
        } else {
            note_unfired(self->lambda->slot, write->after, write->status, CALL_NS);
            learn(self, pending);
        }
    }
}

static void schedule_free(struct lambda__scheduler *scheduler, struct lambda__schedule *self)
{
    struct lambda__schedule **link = &scheduler->schedules;
    while (*link != self)
        link = &(*link)->next;
    *link = self->next;
    HASH_CLEAR(hh, self->table);
    for (size_t i = 0; i < self->count; i++)
        free(self->heap[i]);
    free(self->heap);
    upstream__free(self->upstreams);
    window_queues_free(self->queues);
    lambda_unref(self->lambda);
    lambda_unref(self->canary);
    free(self);
}

/* --- Chores -------------------------------------------------------------------------------------------------------*/

struct sweep {
    struct lambda__scheduler *scheduler;
    size_t count;
};

static bool sweep_add(void *arg, const struct lambda_object *object)
{
    struct sweep *self = arg;
    self->scheduler->writes[self->count] = (struct lambda_state_write){
        .key = memcpy(self->scheduler->firings[self->count].key, object->key, object->key_size),
        .key_size = object->key_size,
        .if_version = object->version};
    return ++self->count < BATCH_MAX;
}

/* Has the lambda been renamed or restored, rather than removed? */
static bool state_in_use(struct lambda_host *host, const struct lambda__state_key *prefix)
{
    bool used = false;
    pthread_mutex_lock(&host->lock);
    for (const struct lambda__slot *slot = host->delivery.slots; slot != NULL && !used; slot = slot->next) {
        struct lambda__state_key own;
        lambda__state_prefix(slot->first_name, slot->identity, &own);
        used = slot->identified && strcmp(own.text, prefix->text) == 0;
    }
    pthread_mutex_unlock(&host->lock);
    return used;
}

/* One step; true: it is finished. */
static bool chore_step(struct lambda__scheduler *self, const struct chore *chore)
{
    const struct lambda_env *env = &self->host->options.env;
    struct lambda_call call = call_of(chore->slot, CALL_NS);
    struct sweep sweep = {.scheduler = self};
    if (chore->prefix.size == 0) {
        struct lambda_object none = {0};
        static const char key[] = RUN_STATE_POOL "/none/none";
        return env->state(env->arg, &call, key, sizeof(key) - 1, &none) == SLUICE_NOT_FOUND;
    }
    if (state_in_use(self->host, &chore->prefix))
        return true;
    enum sluice_status status =
        env->state_list(env->arg, &call, chore->prefix.text, chore->prefix.size, false, sweep_add, &sweep);
    call = call_of(chore->slot, CALL_NS);
    if (sweep.count > 0)
        env->state_write(env->arg, &call, self->writes, sweep.count);
    return status == SLUICE_OK && sweep.count == 0;
}

/* --- The thread ---------------------------------------------------------------------------------------------------*/

static void drain(struct lambda__scheduler *self)
{
    struct message *oldest = NULL, *next;
    for (struct message *each = atomic_exchange(&self->intake, NULL); each != NULL; each = next) {
        next = each->next;
        each->next = oldest;
        oldest = each;
    }
    for (struct message *each = oldest; each != NULL; each = next) {
        next = each->next;
        if (each->kind == MESSAGE_BEGIN) {
            each->schedule->next = self->schedules;
            self->schedules = each->schedule;
        } else if (each->kind == MESSAGE_END) {
            schedule_free(self, each->schedule);
        } else if (each->kind == MESSAGE_VERSION) {
            learn(each->schedule, (struct pending *)each);
        } else {
            ((struct chore *)each)->next = self->chores;
            self->chores = (struct chore *)each;
        }
    }
}

/* Does what is due; returns the wall-clock time of what is due next. */
static uint64_t look(struct lambda__scheduler *self)
{
    uint64_t until = UINT64_MAX;
    for (struct lambda__schedule *each = self->schedules; each != NULL; each = each->next) {
        uint64_t now = clock_realtime_ns();
        if (each->list_ns != 0 && each->list_ns <= now)
            list(&self->host->options.env, each);
        else if (each->count > 0 && each->heap[0]->wake_ns <= now)
            fire(self, each, now);
        if (each->list_ns == 0)
            atomic_store(&each->has_restored, each->restored_count > 0);
        if (each->list_ns != 0 && each->list_ns < until)
            until = each->list_ns;
        if (each->count > 0 && each->heap[0]->wake_ns < until)
            until = each->heap[0]->wake_ns;
    }
    for (struct chore **link = &self->chores; *link != NULL;) {
        struct chore *chore = *link;
        bool due = chore->at_ns <= clock_realtime_ns();
        if (due && chore_step(self, chore)) {
            *link = chore->next;
            free(chore);
            continue;
        }
        chore->at_ns = due ? clock_realtime_ns() + RETRY_NS : chore->at_ns;
        until = chore->at_ns < until ? chore->at_ns : until;
        link = &chore->next;
    }
    return until;
}

static void *schedule_thread(void *arg)
{
    struct lambda__scheduler *self = arg;
    while (!atomic_load(&self->stop)) {
        drain(self);
        if (atomic_exchange(&self->downtime_changed, false))
            downtime_save(self->downtime);
        uint64_t until = look(self), now = clock_realtime_ns();
        if (until == UINT64_MAX) {
            (void)sem_wait(&self->wake);
        } else if (until > now) {
            struct timespec at;
            clock_gettime(CLOCK_MONOTONIC, &at);
            uint64_t ns = (uint64_t)at.tv_nsec + (until - now < SLEEP_MAX_NS ? until - now : SLEEP_MAX_NS);
            at.tv_sec += (time_t)(ns / NS_PER_S);
            at.tv_nsec = (long)(ns % NS_PER_S);
            (void)sem_clockwait(&self->wake, CLOCK_MONOTONIC, &at);
        }
    }
    drain(self);
    return NULL;
}

enum sluice_status lambda__scheduler_start(struct lambda_host *host)
{
    if (host->options.env.state_list == NULL)
        return SLUICE_OK;
    struct lambda__scheduler *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return SLUICE_MEMORY;
    self->host = host;
    sem_init(&self->wake, 0, 0);
    self->downtime = downtime_create(host->options.downtime_path);
    if (self->downtime != NULL && pthread_create(&self->thread, NULL, schedule_thread, self) == 0) {
        host->scheduler = self;
        return SLUICE_OK;
    }
    downtime_destroy(self->downtime);
    sem_destroy(&self->wake);
    free(self);
    return SLUICE_MEMORY;
}

void lambda__scheduler_stop(struct lambda_host *host)
{
    struct lambda__scheduler *self = host->scheduler;
    if (self == NULL)
        return;
    atomic_store(&self->stop, true);
    sem_post(&self->wake);
    pthread_join(self->thread, NULL);
    ASSERT(self->schedules == NULL);
    for (struct chore *chore = self->chores, *next; chore != NULL; chore = next) {
        next = chore->next;
        free(chore);
    }
    downtime_destroy(self->downtime);
    sem_destroy(&self->wake);
    free(self);
    host->scheduler = NULL;
}

/* --- The reactor's side -------------------------------------------------------------------------------------------*/

static void post(struct lambda__scheduler *self, struct message *message)
{
    struct message *head = atomic_load_explicit(&self->intake, memory_order_relaxed);
    do
        message->next = head;
    while (!atomic_compare_exchange_weak(&self->intake, &head, message));
    if (head == NULL)
        sem_post(&self->wake);
}

/* Only fan-ins need the file, so a node without any does not write it. */
static void save_downtime(struct lambda__scheduler *self)
{
    if (atomic_load(&self->has_fan_ins) && !atomic_exchange(&self->downtime_changed, true))
        sem_post(&self->wake);
}

void lambda_host_ready(struct lambda_host *self)
{
    if (self->scheduler == NULL)
        return;
    downtime_note_ready(self->scheduler->downtime, clock_realtime_ns());
    save_downtime(self->scheduler);
}

struct downtime *lambda__scheduler_downtime(const struct lambda_host *host)
{
    return host->scheduler != NULL && atomic_load(&host->delivery.level) >= DOWNTIME_LEVEL ? host->scheduler->downtime
                                                                                           : NULL;
}

void lambda_feed_locate(struct lambda_feed *feed, const struct map *map)
{
    const struct map_pool *pool = map_pool_find(map, RUN_STATE_POOL, strlen(RUN_STATE_POOL));
    struct lambda__state_key prefix;
    lambda__state_prefix(feed->serving->first_name, feed->serving->identity, &prefix);
    feed->has_state = pool != NULL && !feed->forgetful && feed->host->scheduler != NULL &&
                      map_shard_of(pool, prefix.text, prefix.size - 1) == feed->shard;
}

void lambda__schedule_follow(struct lambda_feed *feed)
{
    struct lambda__schedule *self = feed->schedule;
    bool wanted = feed->has_state && !atomic_load(&feed->stopped) &&
                  (feed->serving->timed != 0 || (feed->canary != NULL && feed->canary->timed != 0));
    if (self != NULL && wanted && self->lambda == feed->serving && self->canary == feed->canary)
        return;
    if (self != NULL)
        post(feed->host->scheduler, &self->end);
    feed->schedule = self = wanted ? calloc(1, sizeof(*self)) : NULL;
    if (self == NULL) {
        if (wanted)
            lambda__print(feed->slot, "no memory for its timers; they wait until one is set");
        return;
    }
    self->begin = (struct message){.kind = MESSAGE_BEGIN, .schedule = self};
    self->end = (struct message){.kind = MESSAGE_END, .schedule = self};
    self->lambda = lambda_ref(feed->serving);
    self->canary = feed->canary == NULL ? NULL : lambda_ref(feed->canary);
    self->list_ns = 1;
    self->restored = atomic_load(&feed->host->restored);
    atomic_init(&self->has_restored, self->restored != 0);
    post(feed->host->scheduler, &self->begin);
}

bool lambda_feed_has_restored_windows(const struct lambda_feed *feed)
{
    return feed->schedule != NULL && atomic_load(&feed->schedule->has_restored);
}

bool lambda__schedule_watches(const struct lambda_feed *feed, const struct version *version)
{
    const struct pattern *timers =
        feed->canary != NULL && feed->canary->timed ? feed->canary->timers : feed->serving->timers;
    return timers != NULL && pattern_match(timers, version->key, version->key_size);
}

static void event_of(const struct lambda_feed *feed, const struct lambda__timer *timer, struct lambda__fired *out)
{
    bool canary = lambda__timed_handles(feed->canary, timer->text, timer->key) &&
                  (map_key_place(timer->key, timer->head.key_size) < feed->share ||
                   !lambda__timed_handles(feed->serving, timer->text, timer->key));
    out->lambda = canary ? feed->canary : feed->serving;
    out->version.key = (const char *)out->version.value + sizeof(timer->head) + timer->head.text_size;
    out->version.key_size = timer->head.key_size;
    out->version.content_type_size = 0;
    if (timer->timed.kind == LAMBDA__FAN_IN)
        out->origin = timer->head.origin;
    else if (timer->timed.kind == LAMBDA__WINDOW)
        out->origin.object_time = timer->head.since + timer->timed.span - 1;
    else
        out->origin.time = out->origin.object_time = timer->head.due;
    if (timer->timed.kind == LAMBDA__WINDOW)
        out->origin.id |= WINDOW_ORIGIN_MARK;
    out->origin.cycle_hops |= run_origin_marks(&timer->head.origin);
}

bool lambda__schedule_offer(struct lambda_feed *feed, const struct version *version, const struct run_origin *origin,
                            struct lambda__fired *out)
{
    struct lambda__timer timer;
    *out = (struct lambda__fired){.version = *version, .origin = *origin};
    lambda__schedule_follow(feed);
    if (feed->schedule == NULL) /* a later schedule lists it */
        return true;
    bool live = lambda__timer_read(&timer, version->value, version->value_size);
    /* A restored window stays in the schedule until its run has removed it. */
    const bool runs = live && timer.head.fired && version->time > feed->registered_ns;
    const bool stays = runs && timer.timed.kind == LAMBDA__WINDOW && timer.head.since < feed->schedule->restored;
    bool pends = live && (!timer.head.fired || timer.timed.kind == LAMBDA__EVERY || stays);
    struct pending *pending = pending_create((struct slice){version->key, version->key_size}, pends ? &timer : NULL,
                                             version->version, version->revision);
    if (pending == NULL)
        return false;
    if (stays)
        pending->wake_ns = INT64_MAX;
    pending->message = (struct message){.kind = MESSAGE_VERSION, .schedule = feed->schedule};
    post(feed->host->scheduler, &pending->message);
    /* A backfill also offers versions from before the registration. The listing fires those that are left. */
    if (runs)
        event_of(feed, &timer, out);
    return true;
}

static void order_chore(struct lambda_host *host, const struct lambda__slot *slot, bool sweeps)
{
    struct chore *chore = calloc(1, sizeof(*chore));
    if (chore == NULL)
        return;
    chore->message.kind = MESSAGE_CHORE;
    chore->slot = slot;
    chore->at_ns = sweeps ? clock_realtime_ns() + SWEEP_AFTER_NS : 0;
    if (sweeps)
        lambda__state_prefix(slot->first_name, slot->identity, &chore->prefix);
    post(host->scheduler, &chore->message);
}

static bool has_timers(const struct map_lambda *entry)
{
    for (size_t i = 0; entry != NULL && i < entry->watch_count; i++)
        if (entry->watches[i].kind == MAP_WATCH_TIMED)
            return true;
    return false;
}

static bool has_fan_in(const struct map *map)
{
    for (size_t i = 0; i < map->lambda_count; i++)
        for (const struct map_lambda *entry = &map->lambdas[i]; entry != NULL; entry = entry->canary)
            for (size_t k = 0; k < entry->watch_count; k++)
                if (map_watch_is_fan_in(entry->watches[k].kind, entry->watches[k].pattern))
                    return true;
    return false;
}

/* Only a removal that this node sees counts. State without a lambda may belong to a restore that is under way. */
void lambda__scheduler_map(struct lambda_host *host, const struct map *map)
{
    bool pool = map_pool_find(map, RUN_STATE_POOL, strlen(RUN_STATE_POOL)) != NULL;
    if (host->scheduler != NULL) {
        atomic_store(&host->scheduler->has_fan_ins, map->level >= DOWNTIME_LEVEL && has_fan_in(map));
        downtime_note_restore(host->scheduler->downtime, map->image.at_ns, map->image.resumed_ns);
        save_downtime(host->scheduler);
    }
    for (struct lambda__slot *slot = host->delivery.slots; slot != NULL && host->scheduler != NULL; slot = slot->next) {
        const struct map_lambda *entry = map_lambda_find(map, slot->name);
        if (pool && slot->identified && map->image.phase <= MAP_IMAGE_CLOSED &&
            (entry == NULL || entry->identity != slot->identity))
            order_chore(host, slot, true);
        if (!pool && entry != NULL && (has_timers(entry) || has_timers(entry->canary)))
            order_chore(host, slot, false);
        slot->identified = entry != NULL;
        slot->identity = entry != NULL ? entry->identity : 0;
        (void)snprintf(slot->first_name, sizeof(slot->first_name), "%s",
                       entry != NULL ? map_lambda_first_name(entry) : "");
    }
}
