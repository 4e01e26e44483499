#include "core/shard/read/list_scopes.h"

#include "core/base/audit.h"
#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_scopes.h"
#include "core/shard/read/read__.h"

/* Has a restore left out that time in a scope which the listing needs? */
static bool is_cut_off(const struct replica *self, const struct query *query, const struct versions_range *range,
                       struct scope_losses *losses)
{
    for (uint64_t rest = versions_scopes_under(self->versions, range->prefix) & ~losses->accepted; rest != 0;
         rest &= rest - 1)
        if (range->at < read__restored_cut(self, query, scope_bit(scope_first(rest)))) {
            losses->scope = scope_first(rest);
            return true;
        }
    return false;
}

enum sluice_status list_scopes__walk(struct replica *self, const struct query *query,
                                     const struct versions_range *range, versions_visit visit, void *arg,
                                     uint32_t *lost)
{
    const uint64_t own = scope_bit(versions_scope_of(self->versions, range->prefix));
    const uint64_t nested =
        query->list.shared == SHARED_LIST_FAIL ? 0 : versions_scopes_under(self->versions, range->prefix) & ~own;
    struct scope_losses losses = {.accepted = query->list.accepted_losses & nested,
                                  .reads_present = query->list.shared == SHARED_LIST_PRESENT && !range->by_object_time};
    const enum sluice_status status = read__before_restored(self, query) && is_cut_off(self, query, range, &losses)
                                          ? SLUICE_GONE
                                          : versions_list_despite(self->versions, range, &losses, visit, arg);
    *lost = status == SLUICE_GONE && (nested & ~losses.accepted & scope_bit(losses.scope)) != 0 ? losses.scope : 0;
    return status;
}

void list_scopes__reply_lost(struct replica *self, void *link, const struct wire_header *request, uint32_t scope)
{
    ASSERT(scope != 0); /* which has no folder */
    struct slice prefix = versions_scope_folder(self->versions, scope);
    AUDIT(prefix.size > 0 && ((const char *)prefix.data)[prefix.size - 1] == '/');
    prefix.size--;
    struct wire_header header =
        serve__header(self->host, request->request_id, self->group, SLUICE_GONE, 0, prefix.size);
    header.after = scope_bit(scope);
    serve__send(self->host, link, &header, &prefix, 1, NULL, 0, 0);
}
