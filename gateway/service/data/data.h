/* The data operations. A transport decodes a request into libsluice's struct, without its `call`, and hands it to one
 * of these functions, which validates it, checks the caller's role for every name in it, and sends it. `done` is called
 * once, perhaps before the function returns. The loop's thread alone. */
#ifndef GATEWAY_SERVICE_DATA_H
#define GATEWAY_SERVICE_DATA_H

#include "gateway/service/call.h"
#include "protocol/query/range_filter.h"

struct archive_wanted;
struct sluice_copy;

/* `upload` (NULL: none) names the resumable upload that holds the value of a single put. */
void service_write(struct service_call *call, struct sluice_write *write, const char *upload, sluice_done done,
                   void *arg);
/* `write` is one put without a value. The caller must also be allowed to read the source. */
void service_copy(struct service_call *call, struct sluice_write *write, struct sluice_copy *copy, sluice_done done,
                  void *arg);
void service_get(struct service_call *call, struct sluice_get *get, sluice_done done, void *arg);
void service_list(struct service_call *call, struct sluice_list *list, sluice_done done, void *arg);
void service_history(struct service_call *call, struct sluice_history *history, sluice_done done, void *arg);
void service_range(struct service_call *call, struct sluice_range *range, const struct range_filter *filter,
                   sluice_done done, void *arg);
void service_snapshot(struct service_call *call, struct sluice_snapshot *snapshot, sluice_done done, void *arg);
/* Is the key valid, and may the caller use it? For refusing a request before its body is read. */
bool service_allow_key(struct service_call *call, const char *key, size_t size);
/* The same for a whole operation, whose value may have `bytes_max` bytes. */
bool service_allow_operation(struct service_call *call, const struct sluice_operation *operation, uint64_t bytes_max);
/* Reads which backup the arguments ask for, and checks that the caller may have it. `out` borrows from them. */
bool service_read_backup(struct service_call *call, struct archive_wanted *out);

#endif
