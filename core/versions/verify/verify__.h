/* What the files of this folder share. */
#ifndef VERSIONS_VERIFY_VERIFY___H
#define VERSIONS_VERIFY_VERIFY___H

#include "core/versions/cold/store__.h"
#include "core/versions/verify/verify.h"

struct verifier {
    struct store *store;
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t wake;
    bool has_thread, stops;
    atomic_bool running, cancelled;
    struct verify_pace pace;
    _Atomic uint64_t bytes;
    /* The thread's while a job runs. */
    struct verify_job job;
    struct cold cold; /* its reads bypass the kernel's cache of value files, and fill none of RocksDB's */
    uint32_t group;
    uint64_t epoch, gaps;
    struct {
        uint64_t began_ns, began_cpu_ns, bytes;
        uint64_t growth; /* it may be so many times longer than the shortest */
    } slice;
};

/* Counts verified bytes, and pauses if the slice is used up. False: the job is cancelled. */
bool verify__pause(struct verifier *self, uint64_t bytes);

/* direct.c. A view of the store's value files that can only read; NULL without memory. */
struct value_files *verify__direct_create(const char *directory);
void verify__direct_destroy(struct value_files *view);
/* Drops the value file that was read last from the kernel's cache. */
void verify__direct_evict(const struct value_files *view);
void verify__evict_file(const char *path);

/* database.c */
enum sluice_status verify__evict(struct verifier *self) SLUICE_MUST_CHECK;
enum sluice_status verify__table(struct verifier *self) SLUICE_MUST_CHECK;
enum sluice_status verify__state(struct verifier *self) SLUICE_MUST_CHECK;

/* copies.c */
enum sluice_status verify__copies(struct verifier *self) SLUICE_MUST_CHECK;

/* entries.c */
enum sluice_status verify__entries(struct verifier *self) SLUICE_MUST_CHECK;
enum sluice_status verify__entries_in_memory(struct verify_job *job, struct versions *versions) SLUICE_MUST_CHECK;

/* digests.c */
enum sluice_status verify__index(struct verifier *self) SLUICE_MUST_CHECK;
enum sluice_status verify__index_in_memory(struct verify_job *job, const struct hot *hot) SLUICE_MUST_CHECK;

#endif
