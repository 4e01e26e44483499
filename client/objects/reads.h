/* Reads for the runs of lambdas, which see the store at a cut. The rules of api/sluice.h hold. */
#ifndef CLIENT_READS_H
#define CLIENT_READS_H

#include "api/sluice.h"

/* Shows all versions up to `time`, and up to `until` those that lambdas wrote for one origin. */
struct read_cut {
    uint64_t time;
    uint64_t until;  /* at least `time`; a read waits until its shards have closed it */
    uint64_t origin; /* run_origin.id */
    bool needs_tags; /* of a range; see query_range */
};

/* A range has a time_to_ns, which is at most `until`. */
void sluice__history_in(struct sluice_client *client, const struct sluice_history *request, const struct read_cut *cut,
                        sluice_done done, void *arg);
void sluice__range_in(struct sluice_client *client, const struct sluice_range *request, const struct read_cut *cut,
                      sluice_done done, void *arg);

/* Reads by the object clock, of the versions that were committed by `known`. `joins`: see struct query. */
void sluice__get_known(struct sluice_client *client, const struct sluice_get *request, uint64_t known, bool joins,
                       sluice_done done, void *arg);
void sluice__history_known(struct sluice_client *client, const struct sluice_history *request, uint64_t known,
                           sluice_done done, void *arg);
void sluice__list_known(struct sluice_client *client, const struct sluice_list *request, uint64_t known, bool joins,
                        sluice_done done, void *arg);

/* Within the library. */
/* sluice__range_in by another job, as write__start. It leaves out versions that were purged. */
struct job *range__start(struct sluice_client *client, const struct sluice_range *request, const struct read_cut *cut,
                         sluice_done done, void *arg);
struct query;
/* Restricts a history or a range whose other fields are set. */
void query__cut(struct query *query, const struct read_cut *cut);

#endif
