#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fake.h"

#define KEYS   64u
#define EVENTS 4096u

/* Which version handled what, as its effects would say: a run that fails leaves nothing. */
struct seen {
    pthread_mutex_t lock;
    unsigned events[EVENTS]; /* by revision: how often it was handled */
    uint64_t version[EVENTS];
    uint64_t latest[KEYS]; /* revision of the key's last event */
    uint32_t attempt[EVENTS];
    unsigned disorder;
};

struct one {
    struct seen *seen;
    uint64_t version;
    atomic_bool fails, slow;
    atomic_uint held; /* this try waits until it is 0, and says so */
    atomic_bool holds;
};

static int handle(const struct sluice_host *host, struct sluice_context *context, const struct sluice_event *event,
                  void *closure)
{
    struct one *self = closure;
    uint64_t revision = event->object.revision;
    size_t key = (size_t)atoi(strrchr(event->object.key, '/') + 1) % KEYS;
    if (atomic_load(&self->slow))
        usleep(2000);
    if (atomic_load(&self->held) == event->attempt)
        atomic_store(&self->holds, true);
    while (atomic_load(&self->held) == event->attempt)
        usleep(500);
    if (atomic_load(&self->fails))
        return 1;
    pthread_mutex_lock(&self->seen->lock);
    self->seen->events[revision]++;
    self->seen->version[revision] = self->version;
    self->seen->attempt[revision] = event->attempt;
    self->seen->disorder += revision <= self->seen->latest[key];
    self->seen->latest[key] = revision;
    pthread_mutex_unlock(&self->seen->lock);
    (void)host;
    (void)context;
    return 0;
}

struct bed {
    struct fake *fake;
    struct lambda_host *host;
    struct lambda_feed *feed;
    struct lambda *lambda;
    struct seen *seen;
    struct one versions[4]; /* by number */
    const char *patterns[4];
    uint64_t revision;
};

/* The map says: version `stable`, and `canary` (0: none) with a share. */
static void apply(struct bed *self, uint64_t stable, uint64_t canary, uint32_t share)
{
    const struct fake_lambda of[] = {
        {"probe", stable, SLUICE_GLOB, self->patterns[stable], handle, &self->versions[stable], false},
        {"probe", canary, SLUICE_GLOB, self->patterns[canary], handle, &self->versions[canary], false}};
    struct map *map = fake_map(self->fake, of, 1), *trial = fake_map(self->fake, of + 1, 1);
    trial->lambdas[0].share = share;
    map->lambdas[0].canary = canary == 0 ? NULL : &trial->lambdas[0];
    cr_assert_eq(lambda_host_apply_map(self->host, map), SLUICE_OK);
    fake_map_free(map);
    fake_map_free(trial);
}

struct look {
    struct bed *bed;
    uint64_t stable, canary;
    uint32_t share;
    bool settled;
};

/* What the node does in each round. */
static void follow(void *arg, struct lambda *lambda)
{
    struct look *look = arg;
    struct lambda *canary;
    uint32_t share;
    look->settled = lambda_canary(lambda, &canary, &share);
    look->stable = lambda_version(lambda);
    look->canary = canary == NULL ? 0 : lambda_version(canary);
    look->share = share;
    if (look->bed->feed != NULL)
        lambda_feed_serve(look->bed->feed, lambda, canary, share, lambda_upcoming(lambda));
}

static struct look look_at(struct bed *self)
{
    struct look look = {.bed = self};
    lambda_host_each(self->host, follow, &look);
    return look;
}

static void change(struct bed *self, uint64_t stable, uint64_t canary, uint32_t share)
{
    apply(self, stable, canary, share);
    EVENTUALLY(look_at(self).stable == stable && look_at(self).canary == canary, "%s",
               lambda_host_status(self->host, NULL));
}

static void offer(struct bed *self, unsigned key)
{
    char name[32];
    snprintf(name, sizeof(name), "in/%u", key);
    self->revision++;
    while (!fake_offer(self->feed, name, self->revision, 0, "x"))
        usleep(200);
    lambda_feed_passed(self->feed, self->revision);
}

/* Times of 0 are the host's own. */
static void open_bed_with(struct bed *self, uint64_t canary_ns, uint64_t deadline_ns)
{
    struct lambda_host_options options;
    char error[256];
    memset(self, 0, sizeof(*self));
    self->fake = fake_create();
    self->seen = calloc(1, sizeof(*self->seen));
    pthread_mutex_init(&self->seen->lock, NULL);
    for (uint64_t i = 0; i < 4; i++) {
        self->versions[i].seen = self->seen;
        self->versions[i].version = i;
        self->patterns[i] = "in/*";
    }
    options = fake_options(self->fake);
    options.canary_ns = canary_ns;
    options.deadline_ns = deadline_ns;
    cr_assert_eq(lambda_host_create(&options, &self->host, error, sizeof(error)), SLUICE_OK, "%s", error);
    change(self, 1, 0, 0);
    self->lambda = fake_lambda(self->host, "probe");
    cr_assert_eq(lambda_feed_start(self->host, self->lambda, 1, 1, 1, 0, &self->feed), SLUICE_OK);
    lambda_unref(self->lambda);
}

static void open_bed(struct bed *self)
{
    open_bed_with(self, 0, 0);
}

static void wait_all(struct bed *self)
{
    EVENTUALLY(fake_cursor(self->fake, 1) == self->revision, "the cursor is at %llu of %llu",
               (unsigned long long)fake_cursor(self->fake, 1), (unsigned long long)self->revision);
}

static void close_bed(struct bed *self)
{
    lambda_feed_stop(self->feed);
    lambda_host_destroy(self->host);
    fake_destroy(self->fake);
    free(self->seen);
}

static uint64_t owner(unsigned key, uint64_t stable, uint64_t canary, uint32_t share)
{
    char name[32];
    int size = snprintf(name, sizeof(name), "in/%u", key);
    return map_key_place(name, (size_t)size) < share ? canary : stable;
}

Test(canary, each_key_is_handled_by_the_version_that_has_it)
{
    static const uint32_t shares[] = {100000, 500000, 900000};
    struct bed bed;
    open_bed(&bed);
    for (size_t i = 0; i < sizeof(shares) / sizeof(shares[0]); i++) {
        uint64_t before = bed.revision;
        change(&bed, 1, 2, shares[i]);
        for (unsigned key = 0; key < KEYS; key++)
            offer(&bed, key);
        wait_all(&bed);
        for (unsigned key = 0; key < KEYS; key++)
            cr_assert_eq(bed.seen->version[before + key + 1], owner(key, 1, 2, shares[i]), "key %u at %u", key,
                         shares[i]);
    }
    cr_assert(fake_status_says(bed.host, "probe", "\"beside_canary\""));
    uint64_t before = bed.revision;
    change(&bed, 2, 0, 0);
    for (unsigned key = 0; key < KEYS; key++)
        offer(&bed, key);
    wait_all(&bed);
    for (uint64_t revision = before + 1; revision <= bed.revision; revision++)
        cr_assert_eq(bed.seen->version[revision], 2u, "promoted, it has all keys");
    close_bed(&bed);
}

Test(canary, what_it_fails_at_goes_back_when_it_is_dropped)
{
    struct bed bed;
    open_bed(&bed);
    atomic_store(&bed.versions[2].fails, true);
    atomic_store(&bed.versions[2].held, 2); /* nothing comes to its last try */
    change(&bed, 1, 2, 999999);
    for (unsigned key = 0; key < KEYS; key++)
        offer(&bed, key);
    EVENTUALLY(fake_status(bed.host, "probe", "failures") > 0, "it fails");
    change(&bed, 1, 0, 0);
    atomic_store(&bed.versions[2].held, 0);
    wait_all(&bed);
    for (uint64_t revision = 1; revision <= bed.revision; revision++) {
        cr_assert(bed.seen->events[revision] == 1 && bed.seen->version[revision] == 1);
        cr_assert_eq(bed.seen->attempt[revision], 1u, "to the other version the event is new");
    }
    cr_assert_eq(fake_status(bed.host, "probe", "parked"), 0);
    close_bed(&bed);
}

Test(canary, a_last_try_that_ends_after_it_was_dropped_is_not_the_last)
{
    struct bed bed;
    open_bed(&bed);
    atomic_store(&bed.versions[2].fails, true);
    atomic_store(&bed.versions[2].held, 5);
    change(&bed, 1, 2, 999999);
    offer(&bed, 1);
    EVENTUALLY(atomic_load(&bed.versions[2].holds), "it comes to the fifth try");
    change(&bed, 1, 0, 0);
    atomic_store(&bed.versions[2].held, 0);
    wait_all(&bed);
    cr_assert_eq(bed.seen->events[1], 1u, "%s", lambda_host_status(bed.host, "probe"));
    cr_assert_eq(bed.seen->version[1], 1u);
    cr_assert_eq(fake_status(bed.host, "probe", "parked"), 0);
    close_bed(&bed);
}

static void note_return(void *arg, uint64_t number, uint64_t time_ns, const char *line, size_t size)
{
    static const char words[] = "has returned";
    (void)number;
    (void)time_ns;
    if (memmem(line, size, words, sizeof(words) - 1) != NULL)
        atomic_store((atomic_bool *)arg, true);
}

/* Its effects are discarded when it returns, so that another version may handle the event before. */
Test(canary, what_it_hangs_in_goes_back_when_it_is_dropped)
{
    struct bed bed;
    struct lambda_log_subscription *log;
    atomic_bool returned = false;
    open_bed_with(&bed, 0, 20 * NS_PER_MS);
    cr_assert_eq(lambda_host_log_subscribe(bed.host, "probe", note_return, &returned, &log), SLUICE_OK);
    atomic_store(&bed.versions[2].fails, true);
    atomic_store(&bed.versions[2].held, 1);
    change(&bed, 1, 2, 999999);
    offer(&bed, 1);
    offer(&bed, 1);
    EVENTUALLY(atomic_load(&bed.versions[2].holds), "it does not begin");
    change(&bed, 1, 0, 0);
    wait_all(&bed);
    for (uint64_t revision = 1; revision <= 2; revision++)
        cr_assert(bed.seen->events[revision] == 1 && bed.seen->version[revision] == 1, "%s",
                  lambda_host_status(bed.host, "probe"));
    cr_assert_eq(bed.seen->attempt[1], 1u);
    cr_assert_eq(fake_status(bed.host, "probe", "parked"), 0);
    atomic_store(&bed.versions[2].held, 0);
    EVENTUALLY(atomic_load(&returned), "it does not return");
    lambda_log_unsubscribe(log);
    close_bed(&bed);
}

Test(canary, a_key_is_judged_by_the_watches_of_the_version_that_has_it)
{
    struct bed bed;
    open_bed(&bed);
    bed.patterns[2] = "in/1*";
    change(&bed, 1, 2, 500000);
    for (unsigned key = 0; key < KEYS; key++)
        offer(&bed, key);
    wait_all(&bed);
    for (unsigned key = 0; key < KEYS; key++) {
        bool one = key == 1 || (key >= 10 && key < 20), trial = owner(key, 1, 2, 500000) == 2;
        cr_assert_eq(bed.seen->events[key + 1], trial && !one ? 0u : 1u, "key %u", key);
    }
    close_bed(&bed);
}

Test(canary, who_begins_to_feed_waits_until_it_is_loaded)
{
    struct bed bed;
    open_bed(&bed);
    pthread_mutex_lock(&bed.fake->lock);
    bed.fake->files[2][0] = '\0';
    pthread_mutex_unlock(&bed.fake->lock);
    apply(&bed, 1, 2, 500000);
    usleep(20000);
    struct look look = look_at(&bed);
    cr_assert(look.stable == 1 && look.canary == 0 && !look.settled);
    offer(&bed, 1);
    wait_all(&bed); /* a feed that is there goes on */
    cr_assert_eq(bed.seen->version[1], 1u);
    change(&bed, 1, 0, 0);
    cr_assert(look_at(&bed).settled);
    close_bed(&bed);
}

Test(canary, what_the_next_version_alone_watches_waits_for_it)
{
    struct bed bed;
    open_bed(&bed);
    bed.patterns[2] = "*/*";
    pthread_mutex_lock(&bed.fake->lock); /* its file does not come */
    apply(&bed, 2, 0, 0);
    (void)look_at(&bed);
    cr_assert(fake_offer(bed.feed, "in/1", 1, 0, "x"), "the version in service goes on");
    cr_assert_not(fake_offer(bed.feed, "new/2", 2, 0, "x"));
    cr_assert(fake_offer(bed.feed, "other", 2, 0, "x"), "neither of them watches it");
    EVENTUALLY(fake_status(bed.host, "probe", "run_ns") > 0, "it is not handled");
    pthread_mutex_unlock(&bed.fake->lock);
    EVENTUALLY(look_at(&bed).stable == 2, "%s", lambda_host_status(bed.host, NULL));
    cr_assert(fake_offer(bed.feed, "new/2", 2, 0, "x"));
    bed.revision = 2;
    lambda_feed_passed(bed.feed, 2);
    wait_all(&bed);
    cr_assert(bed.seen->version[1] == 1 && bed.seen->version[2] == 2);
    close_bed(&bed);
}

Test(canary, what_the_version_before_alone_watches_is_its_own_up_to_the_change)
{
    struct bed bed;
    open_bed(&bed);
    bed.patterns[2] = "in/1*";
    atomic_store(&bed.versions[1].held, 1);
    for (unsigned k = 0; k < 2 * KEYS; k++)
        offer(&bed, k % KEYS);
    uint64_t before = bed.revision;
    EVENTUALLY(atomic_load(&bed.versions[1].holds), "it does not begin");
    change(&bed, 2, 0, 0);
    for (unsigned key = 0; key < KEYS; key++)
        offer(&bed, key);
    atomic_store(&bed.versions[1].held, 0);
    wait_all(&bed);
    for (uint64_t revision = 1; revision <= bed.revision; revision++) {
        unsigned key = (unsigned)(revision - 1) % KEYS;
        bool both = key == 1 || (key >= 10 && key < 20);
        cr_assert_eq(bed.seen->events[revision], revision <= before || both, "revision %llu was handled %u times",
                     (unsigned long long)revision, bed.seen->events[revision]);
        cr_assert(both || revision > before || bed.seen->version[revision] == 1);
    }
    cr_assert_eq(bed.seen->disorder, 0u);
    close_bed(&bed);
}

/* Nobody else is there to try it. */
Test(canary, what_the_version_before_alone_watches_is_parked_where_that_fails)
{
    struct bed bed;
    open_bed(&bed);
    bed.patterns[2] = "other/*";
    atomic_store(&bed.versions[1].fails, true);
    atomic_store(&bed.versions[1].held, 1);
    offer(&bed, 1);
    EVENTUALLY(atomic_load(&bed.versions[1].holds), "it does not begin");
    change(&bed, 2, 0, 0);
    atomic_store(&bed.versions[1].held, 0);
    wait_all(&bed);
    cr_assert_eq(fake_status(bed.host, "probe", "parked"), 1, "%s", lambda_host_status(bed.host, "probe"));
    close_bed(&bed);
}

/* Another lambda's initialize may hold up the loader; whoever waits hears when it has been long enough. */
Test(canary, nobody_waits_for_ever_for_one_that_is_not_loaded)
{
    struct bed bed;
    open_bed_with(&bed, 50 * NS_PER_MS, 0);
    pthread_mutex_lock(&bed.fake->lock); /* its file does not come */
    apply(&bed, 1, 2, 500000);
    cr_assert_not(look_at(&bed).settled);
    unsigned changes = atomic_load(&bed.fake->changes);
    /* Word of the version before may come as late as this. */
    EVENTUALLY(atomic_load(&bed.fake->changes) > changes && look_at(&bed).settled, "nobody is told");
    pthread_mutex_unlock(&bed.fake->lock);
    close_bed(&bed);
}

/* Version 3 watches a part of what the others do. Returns how often the event is to be handled, whatever comes. */
static unsigned offer_as(struct bed *self, unsigned key, struct look look)
{
    char name[32];
    snprintf(name, sizeof(name), "in/%u", key);
    bool wanted = owner(key, look.stable, look.canary, look.share) != 3 || name[3] == '1';
    if (wanted || look.canary != 0) {
        offer(self, key);
    } else { /* the node knows that nobody watches it */
        self->revision++;
        lambda_feed_passed(self->feed, self->revision);
    }
    return wanted;
}

/* Shares, canaries and the version in service change under load: each event is handled once, each key in order. */
Test(canary, nothing_is_missed_or_handled_twice_while_it_comes_and_goes)
{
    static const struct {
        uint64_t stable, canary;
        uint32_t share;
    } steps[] = {{1, 2, 100000}, {1, 2, 500000}, {2, 0, 0}, {2, 3, 300000}, {2, 0, 0}, {3, 0, 0}};
    struct bed bed;
    unsigned wanted[EVENTS] = {0};
    open_bed(&bed);
    bed.patterns[3] = "in/1*";
    atomic_store(&bed.versions[1].slow, true);
    atomic_store(&bed.versions[2].slow, true);
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        struct look look = look_at(&bed);
        for (unsigned k = 0; k < 300; k++)
            wanted[bed.revision] = offer_as(&bed, k * 7 % KEYS, look);
        apply(&bed, steps[i].stable, steps[i].canary, steps[i].share);
        for (unsigned k = 0; k < 300; k++) {
            wanted[bed.revision] = offer_as(&bed, k * 5 % KEYS, look);
            look = look_at(&bed);
        }
        change(&bed, steps[i].stable, steps[i].canary, steps[i].share);
    }
    wait_all(&bed);
    for (uint64_t revision = 1; revision <= bed.revision; revision++)
        cr_assert_eq(bed.seen->events[revision], wanted[revision - 1], "revision %llu was handled %u times",
                     (unsigned long long)revision, bed.seen->events[revision]);
    cr_assert_eq(bed.seen->disorder, 0u);
    cr_assert_eq(fake_status(bed.host, "probe", "parked"), 0);
    close_bed(&bed);
}
