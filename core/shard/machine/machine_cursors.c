#include "core/shard/machine/machine_cursors.h"

#include <sys/param.h>

#include "core/shard/machine/machine__.h"
#include "protocol/lambda/checkpoint.h"

struct cursor {
    uint64_t revision;
    struct bytes fact; /* frozen: the revision, then the value */
    UT_hash_handle hh;
    char name[];
};

static struct cursor *find(const struct machine *self, struct slice name)
{
    struct cursor *cursor = NULL;
    HASH_FIND(hh, self->cursors, name.data, name.size, cursor);
    return cursor;
}

uint64_t machine_cursor(const struct machine *self, const char *lambda, size_t size)
{
    const struct cursor *cursor = find(self, (struct slice){lambda, size});
    return cursor == NULL ? 0 : cursor->revision;
}

struct slice machine_checkpoint(const struct machine *self, uint64_t feed)
{
    char name[RUN_CHECKPOINT_NAME_BYTES];
    run_checkpoint_name(feed, name);
    const struct cursor *cursor = find(self, (struct slice){name, strlen(name)});
    return cursor == NULL ? (struct slice){0} : (struct slice){cursor->fact.data, cursor->fact.size};
}

enum sluice_status cursors__merge(struct run_checkpoint older, struct run_checkpoint newer, struct bytes *out)
{
    enum sluice_status status = bytes_append(out, &newer.revision, sizeof(newer.revision));
    for (size_t i = 0; i < newer.lag_count && status == SLUICE_OK; i++) {
        struct run_lag lag = newer.lags[i];
        const uint64_t before = run_checkpoint_unfinished(older, lag.hash, lag.hash);
        lag.revision = MAX(lag.revision, before);
        status = bytes_append(out, &lag, sizeof(lag));
    }
    return status;
}

/* NULL: no memory. */
static const struct cursor *move(struct machine *self, struct slice name, struct run_checkpoint to)
{
    struct cursor *cursor = find(self, name);
    if (cursor == NULL) {
        cursor = calloc(1, sizeof(*cursor) + name.size);
        if (cursor == NULL)
            return NULL;
        memcpy(cursor->name, name.data, name.size);
        HASH_ADD_KEYPTR(hh, self->cursors, cursor->name, name.size, cursor);
    }
    if (to.revision < cursor->revision)
        return cursor;
    struct bytes fact = {0};
    const enum sluice_status status =
        cursors__merge(run_checkpoint_read(cursor->fact.data, cursor->fact.size), to, &fact);
    bytes_free(&cursor->fact);
    cursor->fact = fact;
    cursor->revision = to.revision;
    return status == SLUICE_OK ? cursor : NULL;
}

enum sluice_status cursors__apply(struct machine *self, const struct wire_command *command, struct facts *facts,
                                  struct machine_outcome *outcome)
{
    struct wire_operation_view view;
    size_t offset = 0;
    if (!wire_operation_next(command, &offset, &view))
        return SLUICE_OK;
    const struct wire_operation *operation = view.operation;
    if (operation->key_size > MACHINE_LAMBDA_BYTES_MAX) {
        outcome->status = SLUICE_INVALID;
        outcome->detail = "the name of a lambda must be at most 48 bytes long";
        return SLUICE_OK;
    }
    const struct wire_run *run = wire_run_of(command);
    const bool is_checkpoint = run != NULL && view.key[0] == '+';
    const struct run_checkpoint to = {operation->if_version, (const void *)view.value,
                                      is_checkpoint ? operation->value_size / sizeof(struct run_lag) : 0};
    if (to.lag_count > RUN_LAGS_MAX) {
        outcome->status = SLUICE_INVALID;
        outcome->detail = "a checkpoint lists at most 5000 keys";
        return SLUICE_OK;
    }
    if (is_checkpoint && (run->flags & WIRE_RUN_PRUNES) != 0)
        return ledger__prune(self, run, &to, &facts->runs);
    if (is_checkpoint && to.revision < machine_cursor(self, view.key, operation->key_size)) {
        outcome->status = SLUICE_CONFLICT;
        outcome->detail = "the feed has a later checkpoint";
        return SLUICE_OK;
    }
    const struct cursor *cursor = move(self, (struct slice){view.key, operation->key_size}, to);
    if (cursor == NULL || bytes_printf(&facts->text, "L%.*s", (int)operation->key_size, view.key) != SLUICE_OK)
        return SLUICE_MEMORY;
    facts->items[facts->count++] = (struct versions_fact){.name = {facts->text.data, facts->text.size},
                                                          .value = {cursor->fact.data, cursor->fact.size}};
    return SLUICE_OK;
}

enum sluice_status cursors__load(struct machine *self, struct slice name, struct slice fact)
{
    return move(self, name, run_checkpoint_read(fact.data, fact.size)) != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

void cursors__deinit(struct machine *self)
{
    struct cursor *cursor = self->cursors;
    HASH_CLEAR(hh, self->cursors);
    while (cursor != NULL) {
        struct cursor *next = cursor->hh.next;
        bytes_free(&cursor->fact);
        free(cursor);
        cursor = next;
    }
}
