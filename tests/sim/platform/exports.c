/* What stands for the threads that read snapshots: a job reads at once, but its result comes later, when retention, the
 * receiver or the leader may have moved on. Linked in front of core/versions/replication/export.c. */
#include <stdlib.h>

#include "core/versions/replication/export.h"
#include "tests/sim/sim.h"

struct export_job {
    struct export_run run;
    uint64_t done_ns;
};

__typeof__(export_start) __wrap_export_start;
__typeof__(export_start_facts) __wrap_export_start_facts;
__typeof__(export_next) __wrap_export_next;
__typeof__(export_result) __wrap_export_result;
__typeof__(export_release) __wrap_export_release;

/* NULL: the storage engine does not have it yet. */
static struct export_job *job_create(const struct versions *versions)
{
    if (sim.memory_only || random_below(&sim.reads, 4) == 0)
        return NULL;
    struct export_job *job = calloc(1, sizeof(*job));
    const uint64_t delay_ns = 1 + random_below(&sim.reads, (sim.slow_reads ? 20 : 1) * NS_PER_MS);
    if (job == NULL || !sim_store_rings(versions, delay_ns))
        sim_fail("a snapshot cannot be read");
    job->done_ns = sim.now + delay_ns;
    return job;
}

struct export_job *__wrap_export_start(struct exporter **exporter, struct versions *versions, uint64_t first,
                                       uint64_t last, uint32_t bytes_max, export_encode encode)
{
    (void)exporter;
    struct export_job *job = job_create(versions);
    if (job == NULL)
        return NULL;
    struct export_run *run = &job->run;
    run->first = run->next = first;
    enum sluice_status status = export_run_add_records(run, versions, &last);
    while (status == SLUICE_OK && run->next <= last && run->bytes < bytes_max && run->count < EXPORT_ENTRIES_MAX) {
        struct entry entry;
        status = random_below(&sim.reads, 256) == 0 ? SLUICE_IO : versions_entry(versions, run->next, &entry);
        if (status == SLUICE_OK) {
            status = export_run_add(run, versions, &entry);
            buf_unref(entry.body);
        }
        status = status == SLUICE_GONE ? SLUICE_OK : status;
        run->next += status == SLUICE_OK;
    }
    run->stuck = status != SLUICE_OK;
    if (encode != NULL)
        encode(run);
    return job;
}

struct export_job *__wrap_export_start_facts(struct exporter **exporter, struct versions *versions, export_fact each)
{
    (void)exporter;
    struct export_job *job = job_create(versions);
    if (job != NULL && versions_facts(versions, each, &job->run.facts) != SLUICE_OK)
        sim_fail("the replicated state cannot be read");
    return job;
}

uint64_t __wrap_export_next(const struct export_job *job)
{
    return job->run.stuck ? 0 : job->run.next;
}

struct export_run *__wrap_export_result(struct export_job *job)
{
    return sim.now >= job->done_ns ? &job->run : NULL;
}

void __wrap_export_release(struct export_job *job)
{
    if (job != NULL)
        export_run_deinit(&job->run);
    free(job);
}
