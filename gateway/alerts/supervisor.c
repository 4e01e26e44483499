/* The thread of alerts.h. Twice a second, it checks that this gateway has the lease, and follows the rules' changes. */
#include <curl/curl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/admin/mirror.h"
#include "core/base/clock.h"
#include "core/base/random.h"
#include "gateway/alerts/alerts.h"
#include "gateway/alerts/runner__.h"
#include "gateway/text/emit.h"

constexpr uint64_t TURN_NS = 500 * NS_PER_MS;
constexpr uint64_t CHALLENGE_NS = 3 * NS_PER_S;
constexpr uint64_t ANSWER_NS = 5 * NS_PER_S;
constexpr uint64_t SURE_NS = 2 * NS_PER_S; /* after it has read the lease, the holder may start to page */
constexpr uint64_t POSITION_NS = 30 * NS_PER_S;

struct alerts {
    struct sluice_options options;
    pthread_t thread;
    bool has_thread;
    int stop_fd;
    atomic_bool stops;

    /* The thread's own. */
    struct alert_store store;
    char id[EMIT_U64_BYTES];
    uint64_t lease_version;
    uint64_t held_ns; /* monotonic: when it last saw that it holds the lease; 0: it does not */
    json_t *rules, *status;
    uint64_t status_ns;
    struct runner *runners[ALERT_RULES_MAX];
    size_t count;
};

/* A missing one is empty, and has the version 0. */
static json_t *load(struct alerts *self, const char *key, struct sluice_object *head)
{
    STORE_ANSWER answer = nullptr;
    *head = (struct sluice_object){};
    if (!alert_store__get(&self->store, key, (struct sluice_get){}, &answer))
        return alert_store__lacks(&self->store) ? json_object() : nullptr;
    *head = (struct sluice_object){.version = answer->objects->version, .time_ns = answer->objects->time_ns};
    return json_loadb(answer->objects->data, answer->objects->data_size, 0, nullptr);
}

/* --- The lease --- */

/* Takes the lease, which is `{}` to give it up. */
static bool write_lease(struct alerts *self, json_t *lease)
{
    const struct sluice_operation put = {.key = ALERT_LEASE_KEY,
                                         .if_version = self->lease_version,
                                         .if_match = self->lease_version != 0,
                                         .if_absent = self->lease_version == 0};
    const bool good = alert_store__put(&self->store, put, lease);
    json_decref(lease);
    self->lease_version += good;
    return good;
}

/* The holder renews it only when another gateway has challenged it, so a lone gateway writes nothing. False: the lease
 * is another's. */
static bool check_lease(struct alerts *self)
{
    struct sluice_object head;
    const uint64_t began = clock_monotonic_ns();
    json_auto_t *lease = load(self, ALERT_LEASE_KEY, &head);
    if (lease == nullptr)
        return self->held_ns != 0;
    const char *holder = json_string_value(json_object_get(lease, "holder"));
    const bool is_own = holder != nullptr && strcmp(holder, self->id) == 0;
    const bool is_challenged = json_is_true(json_object_get(lease, "challenged"));
    const uint64_t now = alert_store__now(&self->store), age = now - MIN(now, head.time_ns);
    self->lease_version = head.version;
    if (!is_own && holder != nullptr && (!is_challenged || age < ANSWER_NS)) {
        if (!is_challenged && age >= CHALLENGE_NS)
            (void)write_lease(self, json_pack("{s:s, s:b}", "holder", holder, "challenged", true));
        return false;
    }
    if ((!is_own || is_challenged) && !write_lease(self, json_pack("{s:s}", "holder", self->id)))
        return is_own;
    self->held_ns = began;
    return true;
}

/* --- Rules --- */

static void save_status(struct alerts *self, bool is_last)
{
    json_auto_t *status = json_object();
    bool differs = json_object_size(self->status) != self->count, has_moved = false;
    for (size_t i = 0; i < self->count; i++) {
        json_t *own = runner__status(self->runners[i]);
        const json_t *former = json_object_get(self->status, self->runners[i]->name);
        differs |= !json_equal(json_object_get(own, "shown"), json_object_get(former, "shown")) ||
                   !json_equal(json_object_get(own, "defined_ns"), json_object_get(former, "defined_ns"));
        has_moved |= self->runners[i]->changed_ns > (uint64_t)json_integer_value(json_object_get(former, "position"));
        if (json_object_set_new(status, self->runners[i]->name, own) != 0)
            return;
    }
    const uint64_t now = clock_monotonic_ns();
    if ((differs || (has_moved && (is_last || now >= self->status_ns + POSITION_NS))) &&
        alert_store__put(&self->store, (struct sluice_operation){.key = ALERT_STATUS_KEY}, status)) {
        json_decref(self->status);
        self->status = json_incref(status);
        self->status_ns = now;
    }
}

static bool is_current(const struct alerts *self, const struct runner *runner)
{
    return json_equal(runner->entry, json_object_get(self->rules, runner->name));
}

static void stop_runners(struct alerts *self)
{
    while (self->count > 0)
        runner__destroy(self->runners[--self->count]);
    json_decrefp(&self->status);
    self->held_ns = 0;
}

/* A runner whose rule has changed first finishes its call. */
static void follow_rules(struct alerts *self)
{
    const char *name;
    json_t *entry;
    for (size_t i = self->count; i-- > 0;) {
        if (!is_current(self, self->runners[i]) && self->runners[i]->call == nullptr) {
            runner__destroy(self->runners[i]);
            self->runners[i] = self->runners[--self->count];
        }
    }
    json_object_foreach(self->rules, name, entry)
    {
        size_t i = 0;
        while (i < self->count && strcmp(self->runners[i]->name, name) != 0)
            i++;
        struct runner *runner = i == self->count && i < ALERT_RULES_MAX
                                    ? runner__create(&self->store, name, entry, json_object_get(self->status, name))
                                    : nullptr;
        if (runner != nullptr)
            self->runners[self->count++] = runner;
    }
}

static void turn(struct alerts *self)
{
    struct sluice_object head;
    json_t *rules = load(self, ALERT_RULES_KEY, &head);
    if (rules == nullptr)
        return;
    json_decref(self->rules);
    self->rules = rules;
    if (sluice__map(self->store.client)->image.phase != MAP_IMAGE_NONE ||
        (json_object_size(rules) == 0 && self->count == 0) || !check_lease(self)) {
        stop_runners(self);
        return;
    }
    if (self->status == nullptr && (self->status = load(self, ALERT_STATUS_KEY, &head)) == nullptr)
        return;
    follow_rules(self);
    save_status(self, false);
}

/* --- The thread --- */

static void sleep_for(struct alerts *self, uint64_t duration_ns)
{
    struct sluice_client *client = self->store.client;
    struct pollfd fds[] = {{.fd = sluice_fd(client), .events = POLLIN}, {.fd = self->stop_fd, .events = POLLIN}};
    duration_ns = MIN(duration_ns, sluice_timeout_ns(client));
    if (duration_ns > 0 && sluice_arm(client))
        (void)poll(fds, 2, (int)(duration_ns / NS_PER_MS) + 1);
    sluice_process(client);
}

static void *supervise(void *arg)
{
    struct alerts *self = arg;
    for (uint64_t turn_ns = 0; !atomic_load(&self->stops);) {
        if (clock_monotonic_ns() >= turn_ns) {
            turn(self);
            turn_ns = clock_monotonic_ns() + TURN_NS;
        }
        uint64_t due_ns = UINT64_MAX;
        for (size_t i = 0; i < self->count; i++) {
            const bool may_page = clock_monotonic_ns() < self->held_ns + SURE_NS && is_current(self, self->runners[i]);
            const uint64_t own_ns = runner__step(self->runners[i], may_page);
            due_ns = MIN(due_ns, own_ns);
        }
        for (size_t i = 0; i < self->count; i++) /* a watch has been served during another rule's step */
            due_ns = self->runners[i]->has_news ? 0 : due_ns;
        const uint64_t now = alert_store__now(&self->store), monotonic = clock_monotonic_ns();
        sleep_for(self, MIN(due_ns - MIN(due_ns, now), turn_ns - MIN(turn_ns, monotonic)));
    }
    const bool gives_up = self->held_ns != 0 && clock_monotonic_ns() < self->held_ns + SURE_NS;
    if (gives_up)
        save_status(self, true);
    stop_runners(self);
    if (gives_up)
        (void)write_lease(self, json_object());
    return nullptr;
}

struct alerts *alerts_create(const struct sluice_options *options)
{
    struct alerts *self = calloc(1, sizeof(*self));
    if (self != nullptr)
        self->options = *options;
    return self;
}

void alerts_notice(struct alerts *self, const struct sluice_client *client)
{
    const struct map *map = sluice__map(client);
    sigset_t all, before;
    if (self->has_thread || map == nullptr || map_pool_find(map, ALERT_POOL, strlen(ALERT_POOL)) == nullptr ||
        curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        return;
    (void)emit_u64_text(random_os(), self->id);
    self->store.clock_offset_ns = (int64_t)(clock_realtime_ns() - clock_monotonic_ns());
    self->stop_fd = eventfd(0, EFD_CLOEXEC);
    if (self->stop_fd >= 0 && sluice_open(&self->options, &self->store.client) == SLUICE_OK) {
        sluice_show_all_marks(self->store.client);
        sigfillset(&all); /* signals stay with the program's own threads */
        pthread_sigmask(SIG_SETMASK, &all, &before);
        self->has_thread = pthread_create(&self->thread, nullptr, supervise, self) == 0;
        pthread_sigmask(SIG_SETMASK, &before, nullptr);
        if (self->has_thread) {
            pthread_setname_np(self->thread, "alerts");
            return;
        }
        sluice_close(self->store.client);
    }
    if (self->stop_fd >= 0)
        close(self->stop_fd);
    curl_global_cleanup();
}

void alerts_destroy(struct alerts *self)
{
    if (self != nullptr && self->has_thread) {
        atomic_store(&self->stops, true);
        (void)eventfd_write(self->stop_fd, 1);
        pthread_join(self->thread, nullptr);
        sluice_close(self->store.client);
        close(self->stop_fd);
        json_decref(self->rules);
        curl_global_cleanup();
    }
    free(self);
}
