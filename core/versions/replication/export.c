/* Exports a run of entries:
 *
 * 1. The reactor queues a job with a copy of what it needs from the shard.
 * 2. A thread reads the deduplication records, and then the entries, up to a limit of the run or a failed read.
 * 3. It looks up the versions that they made, key by key, so that one seek serves all versions in a page of the index.
 * 4. It encodes the run if the caller wants that, and wakes the reactor.
 *
 * Invariants: a run has one outcome for each operation of its entries, also after a failed read. A job counts as
 * pending until it is done, so a drained exporter has an empty queue. */
#include "core/versions/replication/export.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/base/crc.h"
#include "core/versions/cold/cursor.h"
#include "core/versions/cold/store__.h"
#include "core/versions/memory.h"
#include "core/versions/versions__.h"

#define THREADS     3u
#define GUESS_SLOTS (1u << 16)
#define NUMBER_BITS 48
#define DENSE_RUN   32u /* for so many versions of a key, a seek is cheaper than the cache of records */

struct export_job {
    struct exporter *exporter;
    STAILQ_ENTRY(export_job) in_queue;
    _Atomic uint64_t next;      /* see export_next */
    atomic_bool done, released; /* set under the mutex; the later of the two frees the job */
    /* Copies, since the shard may be closed meanwhile. */
    struct cold cold;
    uint64_t last, gaps;
    uint32_t group, bytes_max, dedup_second;
    bool dedup_used;
    export_encode encode;
    export_fact each_fact;
    const rocksdb_snapshot_t *snapshot; /* of the facts */
    struct export_run run;
};

struct exporter {
    struct store *store;
    pthread_mutex_t mutex;
    pthread_cond_t wanted, idle;
    STAILQ_HEAD(, export_job) queue;
    uint32_t pending, thread_count;
    bool stop;
    pthread_t threads[THREADS];
    /* By a hash of the key: the number of the version that probably comes next. It saves a search by time. */
    _Atomic uint64_t guesses[GUESS_SLOTS];
};

/* ---- Runs ---- */

void export_run_deinit(struct export_run *self)
{
    for (uint32_t i = 0; i < self->count; i++)
        buf_unref(((struct export_entry *)(void *)self->entries.data)[i].entry.body);
    bytes_free(&self->entries);
    bytes_free(&self->made);
    bytes_free(&self->records);
    bytes_free(&self->facts.bytes);
    buf_unref(self->message);
}

/* As versions_here, at the entry's time. */
typedef enum sluice_status (*find_version)(void *arg, struct slice key, uint64_t number, const struct entry *entry,
                                           struct version *out);

static const struct wire_command *command_of(const struct entry *entry)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    if (entry->kind != ENTRY_COMMAND || entry->body == NULL ||
        wire_command_read(entry->body->data, entry->body->size, &command, &why) != SLUICE_OK)
        return NULL;
    return command->kind == WIRE_COMMAND_WRITE || command->kind == WIRE_COMMAND_RESTORE ? command : NULL;
}

static uint64_t sent_bytes(const struct entry *entry, size_t operations)
{
    return sizeof(struct entry_header) + (1 + operations) * sizeof(uint64_t) +
           (entry->body != NULL ? wire_pad(entry->body->size) : 0);
}

/* The entry says what was requested. Only the index knows the outcome: no version, if a condition failed. */
static enum sluice_status add_entry(struct export_run *self, const struct entry *entry, find_version find, void *arg)
{
    const struct wire_command *command = command_of(entry);
    const size_t made_before = self->made.size;
    struct export_entry item = {.entry = *entry};
    struct wire_operation_view view;
    enum sluice_status status = SLUICE_OK;
    bool wanted = !entry->lost;
    for (size_t offset = 0; status == SLUICE_OK && command != NULL && wire_operation_next(command, &offset, &view);
         item.made_count++) {
        struct version version;
        struct export_made made = {0};
        status = find(arg, (struct slice){view.key, view.operation->key_size},
                      command->kind == WIRE_COMMAND_RESTORE ? view.operation->if_version : 0, entry, &version);
        if (status == SLUICE_OK) {
            if (version.revision == entry->index && version.operation == item.made_count)
                made = (struct export_made){version.version, version.flags};
            version_release(&version);
        }
        wanted = wanted || made.version != 0;
        if (status == SLUICE_OK || status == SLUICE_NOT_FOUND || status == SLUICE_GONE)
            status = bytes_append(&self->made, &made, sizeof(made));
    }
    if (status == SLUICE_OK && wanted)
        status = bytes_append(&self->entries, &item, sizeof(item));
    if (status != SLUICE_OK || !wanted) {
        self->made.size = made_before;
        return status;
    }
    self->count++;
    self->bytes += sent_bytes(entry, item.made_count);
    if (entry->body != NULL)
        buf_ref(entry->body);
    return SLUICE_OK;
}

static enum sluice_status find_here(void *arg, struct slice key, uint64_t number, const struct entry *entry,
                                    struct version *out)
{
    return versions_here(arg, key, number, entry->time, out);
}

enum sluice_status export_run_add(struct export_run *self, struct versions *versions, const struct entry *entry)
{
    return add_entry(self, entry, find_here, versions);
}

static enum sluice_status add_records(struct export_run *self, const struct dedup_record *records, uint32_t count,
                                      uint64_t *last)
{
    if (count == EXPORT_ENTRIES_MAX)
        *last = records[count - 1].revision;
    return count == 0 ? SLUICE_OK : bytes_append(&self->records, records, count * sizeof(*records));
}

enum sluice_status export_run_add_records(struct export_run *self, struct versions *versions, uint64_t *last)
{
    struct dedup_record records[EXPORT_ENTRIES_MAX];
    uint32_t count = EXPORT_ENTRIES_MAX;
    const enum sluice_status status = dedup_read(versions, self->first, *last, records, &count);
    return status != SLUICE_OK ? status : add_records(self, records, count, last);
}

/* ---- The threads ---- */

/* What one operation made. */
struct lookup {
    struct slice key; /* in the entry */
    uint64_t number;  /* 0: unknown */
    uint64_t revision, time;
    enum sluice_status status;
    struct version found; /* it owns nothing */
};

/* The entries that a job has read. They precede all lookups, or a version could be found whose value has gone. */
struct batch {
    struct entry entries[EXPORT_ENTRIES_MAX];
    uint32_t count;
    uint64_t next, bytes;
    struct bytes lookups; /* struct lookup, in the order of the log */
    size_t taken;         /* of those */
};

/* `dense`: many versions of the key follow. */
static bool made_by(struct cursor *cursor, struct lookup *lookup, uint64_t number, bool dense)
{
    struct cold_found found;
    const bool direct = dense || (cursor_in(cursor, lookup->key) && number - cursor->page.first < cursor->page.count);
    if ((direct ? cursor_find(cursor, lookup->key, number) : cold__find_by(cursor, lookup->key, number, &found)) !=
        SLUICE_OK)
        return false;
    const struct cold_record *record = direct ? &cursor_row(cursor)->record : &found.record;
    lookup->found = (struct version){
        .version = number, .flags = record->flags, .revision = record->revision, .operation = record->operation};
    return record->revision == lookup->revision && record->revision <= cursor->cold->until;
}

static void look_up(const struct export_job *job, struct cursor *cursor, struct lookup *lookup, bool dense)
{
    /* The rest of the hash, above the number, tells keys apart that share a slot. */
    const uint64_t hash = crc32c(lookup->key.data, lookup->key.size), tag = hash / GUESS_SLOTS << NUMBER_BITS;
    _Atomic uint64_t *guess = &job->exporter->guesses[hash % GUESS_SLOTS];
    uint64_t number = lookup->number != 0 ? lookup->number : atomic_load_explicit(guess, memory_order_relaxed) ^ tag;
    if (number == 0 || (lookup->number == 0 && number >> NUMBER_BITS != 0))
        number = 1;
    if (lookup->key.size > KEY_BYTES_MAX || !made_by(cursor, lookup, number, dense)) {
        struct version version;
        lookup->status =
            lookup->number != 0
                ? cold_by_version(&job->cold, job->group, lookup->key, number, false, &version)
                : cold_by_time(&job->cold, job->group, lookup->key, lookup->time, UINT64_MAX, false, &version);
        if (lookup->status != SLUICE_OK)
            return;
        lookup->found = (struct version){.version = version.version,
                                         .flags = version.flags,
                                         .revision = version.revision,
                                         .operation = version.operation};
        version_release(&version);
    }
    atomic_store_explicit(guess, (lookup->found.version + 1) ^ tag, memory_order_relaxed);
}

static int by_key(const struct lookup *left, const struct lookup *right)
{
    const int order = memcmp(left->key.data, right->key.data, MIN(left->key.size, right->key.size));
    return order != 0 ? order : (left->key.size > right->key.size) - (left->key.size < right->key.size);
}

static int by_key_and_place(const void *a, const void *b)
{
    const struct lookup *left = *(const struct lookup *const *)a, *right = *(const struct lookup *const *)b;
    const int order = by_key(left, right);
    return order != 0 ? order : (left > right) - (left < right);
}

static enum sluice_status look_up_all(const struct export_job *job, struct batch *batch)
{
    const size_t count = batch->lookups.size / sizeof(struct lookup);
    struct lookup **sorted = memory__allocate((count + 1) * sizeof(*sorted));
    struct cursor cursor;
    bool in_order = true;
    if (sorted == NULL)
        return SLUICE_MEMORY;
    for (size_t i = 0; i < count; i++) {
        sorted[i] = (struct lookup *)(void *)batch->lookups.data + i;
        in_order = in_order && (i == 0 || by_key(sorted[i - 1], sorted[i]) <= 0);
    }
    if (!in_order)
        qsort(sorted, count, sizeof(*sorted), by_key_and_place);
    cursor_init(&cursor, &job->cold, job->group, job->cold.point);
    cursor.keeps_state = true;
    for (size_t i = 0; i < count; i++)
        look_up(job, &cursor, sorted[i], i + DENSE_RUN < count && by_key(sorted[i], sorted[i + DENSE_RUN]) == 0);
    cursor_deinit(&cursor);
    free(sorted);
    return SLUICE_OK;
}

static enum sluice_status take_lookup(void *arg, struct slice, uint64_t, const struct entry *, struct version *out)
{
    struct batch *batch = arg;
    const struct lookup *lookup = (const struct lookup *)(const void *)batch->lookups.data + batch->taken++;
    *out = lookup->found;
    return lookup->status;
}

/* Takes the entry. */
static enum sluice_status gather_entry(struct batch *batch, const struct entry *entry)
{
    const struct wire_command *command = command_of(entry);
    struct wire_operation_view view;
    size_t operations = 0;
    for (size_t offset = 0; command != NULL && wire_operation_next(command, &offset, &view); operations++) {
        const struct lookup lookup = {.key = {view.key, view.operation->key_size},
                                      .number = command->kind == WIRE_COMMAND_RESTORE ? view.operation->if_version : 0,
                                      .revision = entry->index,
                                      .time = entry->time};
        if (bytes_append(&batch->lookups, &lookup, sizeof(lookup)) != SLUICE_OK) {
            batch->lookups.size -= operations * sizeof(lookup);
            buf_unref(entry->body);
            return SLUICE_MEMORY;
        }
    }
    batch->entries[batch->count++] = *entry;
    batch->bytes += sent_bytes(entry, operations);
    batch->next++;
    return SLUICE_OK;
}

static enum sluice_status read_records(struct export_job *job)
{
    const struct store_group group = {.store = job->exporter->store, .group = job->group};
    struct dedup_record records[EXPORT_ENTRIES_MAX];
    uint32_t count = EXPORT_ENTRIES_MAX;
    const enum sluice_status status =
        store__dedup_read(&group, job->dedup_second, job->run.first, job->last, records, &count);
    return status != SLUICE_OK ? status : add_records(&job->run, records, count, &job->last);
}

/* An entry that is missing beyond `gaps` is lost, or was dropped since the job began. Only the reactor can tell. */
static enum sluice_status read_next(const struct export_job *job, struct batch *batch)
{
    struct entry entry;
    enum sluice_status status = cold_entry(&job->cold, job->group, batch->next, &entry);
    if (status == SLUICE_OK)
        return gather_entry(batch, &entry);
    if (status != SLUICE_NOT_FOUND || batch->next > job->gaps)
        return status;
    const uint64_t last = MIN(job->last, job->gaps);
    uint64_t found = 0;
    status = cold_next(&job->cold, job->group, batch->next, last, &found);
    if (status == SLUICE_NOT_FOUND)
        found = last + 1;
    else if (status != SLUICE_OK || found == batch->next)
        return SLUICE_CORRUPT;
    batch->next = found;
    return SLUICE_OK;
}

static bool counts_match(const struct export_run *run)
{
    const struct export_entry *items = (const void *)run->entries.data;
    const size_t count = run->entries.size / sizeof(*items);
    size_t made = 0;
    for (size_t i = 0; i < count; i++)
        made += items[i].made_count;
    return count == run->count && made * sizeof(struct export_made) == run->made.size;
}

static void read_run(struct export_job *job)
{
    struct export_run *run = &job->run;
    struct batch batch = {.next = run->first};
    enum sluice_status status = job->dedup_used ? read_records(job) : SLUICE_OK;
    while (status == SLUICE_OK && batch.next <= job->last && batch.count < EXPORT_ENTRIES_MAX &&
           batch.bytes < job->bytes_max && !atomic_load(&job->released))
        status = read_next(job, &batch);
    enum sluice_status added = look_up_all(job, &batch);
    for (const struct entry *entry = batch.entries; entry < batch.entries + batch.count; entry++) {
        if (added == SLUICE_OK) {
            run->next = entry->index;
            added = add_entry(run, entry, take_lookup, &batch);
        }
        buf_unref(entry->body);
    }
    bytes_free(&batch.lookups);
    if (added == SLUICE_OK)
        run->next = batch.next;
    run->stuck = status != SLUICE_OK || added != SLUICE_OK;
    AUDIT(counts_match(run));
    if (job->encode == NULL || atomic_load(&job->released))
        return;
    if (!run->stuck) {
        atomic_store(&job->next, run->next);
        store__ring_news(job->exporter->store);
    }
    job->encode(run);
}

static void read_facts(struct export_job *job)
{
    job->cold.walk = rocksdb_readoptions_create();
    rocksdb_readoptions_set_total_order_seek(job->cold.walk, 1);
    rocksdb_readoptions_set_snapshot(job->cold.walk, job->snapshot);
    enum sluice_status status = (enum sluice_status)atomic_load(&job->exporter->store->error);
    if (status == SLUICE_OK)
        status = cold_facts(&job->cold, job->group, job->each_fact, &job->run.facts);
    if (status != SLUICE_OK)
        job->run.facts.status = status;
    rocksdb_readoptions_destroy(job->cold.walk);
    rocksdb_release_snapshot(job->cold.db, job->snapshot);
}

static void job_destroy(struct export_job *job)
{
    export_run_deinit(&job->run);
    free(job);
}

static void *work(void *arg)
{
    struct exporter *self = arg;
    pthread_setname_np(pthread_self(), "export");
    /* It then does not take the processor from the reactor that wakes it. */
    (void)pthread_setschedparam(pthread_self(), SCHED_BATCH, &(const struct sched_param){0});
    pthread_mutex_lock(&self->mutex);
    while (!self->stop) {
        struct export_job *job = STAILQ_FIRST(&self->queue);
        if (job == NULL) {
            pthread_cond_wait(&self->wanted, &self->mutex);
            continue;
        }
        STAILQ_REMOVE_HEAD(&self->queue, in_queue);
        pthread_mutex_unlock(&self->mutex);
        if (job->each_fact != NULL)
            read_facts(job);
        else
            read_run(job);
        pthread_mutex_lock(&self->mutex);
        AUDIT(self->pending > 0 && !atomic_load(&job->done));
        atomic_store(&job->done, true);
        if (atomic_load(&job->released))
            job_destroy(job);
        if (--self->pending == 0)
            pthread_cond_broadcast(&self->idle);
        pthread_mutex_unlock(&self->mutex);
        store__ring_news(self->store);
        pthread_mutex_lock(&self->mutex);
    }
    pthread_mutex_unlock(&self->mutex);
    return NULL;
}

static struct exporter *exporter_create(struct store *store)
{
    struct exporter *self = memory__allocate_zeroed(1, sizeof(*self));
    sigset_t all, before;
    if (self == NULL)
        return NULL;
    self->store = store;
    pthread_mutex_init(&self->mutex, NULL);
    pthread_cond_init(&self->wanted, NULL);
    pthread_cond_init(&self->idle, NULL);
    STAILQ_INIT(&self->queue);
    (void)sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    while (self->thread_count < THREADS && pthread_create(&self->threads[self->thread_count], NULL, work, self) == 0)
        self->thread_count++;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (self->thread_count > 0)
        return self;
    exporter_destroy(self);
    return NULL;
}

void exporter_drain(struct exporter *self)
{
    if (self == NULL)
        return;
    pthread_mutex_lock(&self->mutex);
    while (self->pending > 0)
        pthread_cond_wait(&self->idle, &self->mutex);
    AUDIT(STAILQ_EMPTY(&self->queue));
    pthread_mutex_unlock(&self->mutex);
}

void exporter_destroy(struct exporter *self)
{
    if (self == NULL)
        return;
    exporter_drain(self);
    pthread_mutex_lock(&self->mutex);
    self->stop = true;
    pthread_cond_broadcast(&self->wanted);
    pthread_mutex_unlock(&self->mutex);
    for (uint32_t i = 0; i < self->thread_count; i++)
        pthread_join(self->threads[i], NULL);
    pthread_cond_destroy(&self->idle);
    pthread_cond_destroy(&self->wanted);
    pthread_mutex_destroy(&self->mutex);
    free(self);
}

/* ---- Jobs ---- */

static struct export_job *job_create(struct exporter **exporter, const struct versions *versions)
{
    if (*exporter == NULL)
        *exporter = exporter_create(versions->stored->store);
    struct exporter *self = *exporter;
    struct export_job *job = self == NULL ? NULL : memory__allocate(sizeof(*job));
    if (job == NULL)
        return NULL;
    *job = (struct export_job){.exporter = self,
                               .cold = *store__cold(versions->stored),
                               .gaps = versions->gaps,
                               .group = versions->group,
                               .dedup_second = versions->dedup.second,
                               .dedup_used = versions->dedup.used};
    job->cold.until = versions->view.until;
    job->cold.begins = versions->view.begins;
    /* Retention may begin, or move on, while the job runs. */
    job->cold.gaps = UINT64_MAX;
    job->cold.aside = true;
    pthread_mutex_lock(&self->mutex);
    self->pending++;
    pthread_mutex_unlock(&self->mutex);
    return job;
}

static void enqueue(struct export_job *job)
{
    struct exporter *self = job->exporter;
    pthread_mutex_lock(&self->mutex);
    STAILQ_INSERT_TAIL(&self->queue, job, in_queue);
    pthread_cond_signal(&self->wanted);
    pthread_mutex_unlock(&self->mutex);
}

struct export_job *export_start(struct exporter **exporter, struct versions *versions, uint64_t first, uint64_t last,
                                uint32_t bytes_max, export_encode encode)
{
    const uint64_t indexed = versions->stored == NULL ? 0 : store__indexed(versions->stored);
    struct export_job *job = versions->stored == NULL || first > indexed ? NULL : job_create(exporter, versions);
    if (job == NULL)
        return NULL;
    job->run.first = job->run.next = first;
    job->last = MIN(last, indexed);
    job->bytes_max = bytes_max;
    job->encode = encode;
    enqueue(job);
    return job;
}

/* On the index thread, which has written the shard's earlier entries and none of its later ones. */
static void freeze_facts(void *arg)
{
    struct export_job *job = arg;
    job->snapshot = rocksdb_create_snapshot(job->cold.db);
    enqueue(job);
}

struct export_job *export_start_facts(struct exporter **exporter, struct versions *versions, export_fact each)
{
    struct export_job *job = versions->stored == NULL ? NULL : job_create(exporter, versions);
    if (job == NULL)
        return NULL;
    job->each_fact = each;
    if (store__call(versions->stored->store, versions->stored, freeze_facts, job))
        return job;
    job->run.facts.status = SLUICE_MEMORY;
    freeze_facts(job);
    return job;
}

uint64_t export_next(const struct export_job *job)
{
    return atomic_load(&job->next);
}

struct export_run *export_result(struct export_job *job)
{
    return atomic_load(&job->done) ? &job->run : NULL;
}

void export_release(struct export_job *job)
{
    if (job == NULL)
        return;
    struct exporter *self = job->exporter;
    pthread_mutex_lock(&self->mutex);
    const bool done = atomic_load(&job->done);
    atomic_store(&job->released, true);
    pthread_mutex_unlock(&self->mutex);
    if (done)
        job_destroy(job);
}
