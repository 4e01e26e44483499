#include "core/shard/machine/machine_cursors.h"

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

static struct slice value_of(const void *fact, size_t size)
{
    return (struct slice){(const uint8_t *)fact + sizeof(uint64_t), size - sizeof(uint64_t)};
}

struct slice machine_cursor_value(const struct machine *self, const char *name)
{
    const struct cursor *cursor = find(self, (struct slice){name, strlen(name)});
    return cursor == NULL ? (struct slice){0} : value_of(cursor->fact.data, cursor->fact.size);
}

/* NULL: no memory. */
static const struct cursor *move(struct machine *self, struct slice name, uint64_t revision, struct slice value)
{
    struct cursor *cursor = find(self, name);
    if (cursor == NULL) {
        cursor = calloc(1, sizeof(*cursor) + name.size);
        if (cursor == NULL)
            return NULL;
        memcpy(cursor->name, name.data, name.size);
        HASH_ADD_KEYPTR(hh, self->cursors, cursor->name, name.size, cursor);
    }
    if (revision < cursor->revision)
        return cursor;
    cursor->revision = revision;
    cursor->fact.size = 0;
    enum sluice_status status = bytes_append(&cursor->fact, &revision, sizeof(revision));
    if (status == SLUICE_OK && value.size > 0)
        status = bytes_append(&cursor->fact, value.data, value.size);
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
    const bool has_value = view.key[0] == '+' && operation->value_size <= RUN_LAGS_MAX * sizeof(struct run_lag);
    const struct cursor *cursor = move(self, (struct slice){view.key, operation->key_size}, operation->if_version,
                                       (struct slice){view.value, has_value ? operation->value_size : 0});
    if (cursor == NULL || bytes_printf(&facts->text, "L%.*s", (int)operation->key_size, view.key) != SLUICE_OK)
        return SLUICE_MEMORY;
    facts->items[facts->count++] = (struct versions_fact){.name = {facts->text.data, facts->text.size},
                                                          .value = {cursor->fact.data, cursor->fact.size}};
    return SLUICE_OK;
}

enum sluice_status cursors__load(struct machine *self, struct slice name, struct slice fact)
{
    uint64_t revision;
    memcpy(&revision, fact.data, sizeof(revision));
    return move(self, name, revision, value_of(fact.data, fact.size)) != NULL ? SLUICE_OK : SLUICE_MEMORY;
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
