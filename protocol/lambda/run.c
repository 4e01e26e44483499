#include "protocol/lambda/run.h"

#include "protocol/lambda/backfill/precedence.h"
#include "protocol/lambda/call.h"
#include "protocol/lambda/checkpoint.h"
#include "protocol/lambda/refusals.h"

static const char *checks_error(const struct wire_run *run)
{
    const uint8_t *end = wire_run_outbox(run);
    const struct wire_check *check = wire_run_checks(run);
    for (uint32_t i = 0; i < run->check_count; i++, check = wire_check_next(check)) {
        size_t left = (size_t)(end - (const uint8_t *)check);
        if (left < sizeof(*check) || check->key_size == 0 || check->key_size > WIRE_KEY_BYTES_MAX ||
            wire_pad(check->key_size) > left - sizeof(*check))
            return "a check of a run is malformed";
    }
    return (const uint8_t *)check == end ? NULL : "bytes follow the last check of a run";
}

const char *wire_run_error(const struct wire_command *command)
{
    const struct wire_run *run = wire_run_of(command);
    bool needs_run = command->kind == WIRE_COMMAND_COMMIT || command->kind == WIRE_COMMAND_FENCE;
    if (run == NULL)
        return needs_run ? "this kind of command needs a run header" : NULL;
    if (!needs_run && command->kind != WIRE_COMMAND_WRITE && command->kind != WIRE_COMMAND_CURSOR)
        return "this kind of command has no run header";
    size_t left = command->size - sizeof(*command);
    if (left < sizeof(*run) || run->size < wire_run_fixed_size(run) || run->size > left || run->size % 8 != 0 ||
        (wire_run_evidence(run) != NULL &&
         !evidence_fits(wire_run_evidence(run), run->size - wire_run_fixed_size(run))) ||
        wire_pad(run->outbox_size) > run->size - wire_run_head_size(run))
        return "the size of a run header does not fit its parts";
    const uint32_t known = WIRE_RUN_COMMITS | WIRE_RUN_LISTS | WIRE_RUN_COVERS | WIRE_RUN_LEDGER | WIRE_RUN_OLDEST |
                           WIRE_RUN_PRUNES | WIRE_RUN_TOMBSTONE | WIRE_RUN_CHAINED | WIRE_RUN_EVIDENCE |
                           WIRE_RUN_SUCCEEDS | WIRE_RUN_REFUSES | WIRE_RUN_BY_TIME | WIRE_RUN_RACES | WIRE_RUN_REVISES |
                           WIRE_RUN_RESULTS;
    if ((run->flags & ~known) != 0 || run->check_count > RUN_CHECKS_MAX)
        return "a run header has an unknown flag, or too many checks";
    if ((run->flags & (WIRE_RUN_CHAINED | WIRE_RUN_LEDGER)) == WIRE_RUN_CHAINED ||
        (run->flags & (WIRE_RUN_SUCCEEDS | WIRE_RUN_CHAINED)) == WIRE_RUN_SUCCEEDS)
        return "only a command with a ledger has a link";
    bool commits = (run->flags & WIRE_RUN_COMMITS) != 0;
    if ((run->flags & WIRE_RUN_REFUSES) != 0 &&
        (commits || command->kind != WIRE_COMMAND_COMMIT || (run->flags & WIRE_RUN_LEDGER) == 0))
        return "a refusal is a command of its own, with a ledger";
    bool may_commit = command->kind == WIRE_COMMAND_WRITE || command->kind == WIRE_COMMAND_COMMIT;
    if (commits ? !may_commit || command->client == 0 : run->size != wire_run_head_size(run))
        return "only a commit with a client ID has checks or an outbox";
    return checks_error(run);
}

/* The finalizer of splitmix64. */
static uint64_t mix(uint64_t hash)
{
    hash = (hash ^ (hash >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    hash = (hash ^ (hash >> 27)) * UINT64_C(0x94d049bb133111eb);
    return hash ^ hash >> 31;
}

static uint64_t origin_id(const struct run_place *place)
{
    return mix(mix(place->time) ^ ((uint64_t)place->shard << 32 | place->operation)) | 1;
}

uint64_t call_origin_id(const struct run_place *place)
{
    return (origin_id(place) ^ 1) | 2;
}

struct run_origin run_origin_of(const struct wire_command *command, const struct run_place *place)
{
    static const uint8_t no_key[sizeof(command->idempotency)];
    const struct wire_run *run = wire_run_of(command);
    if (run != NULL && run->origin.id != 0)
        return run->origin;
    /* Below RUN_LEVEL an effect carries only the origin's time, in place of the digest of an idempotency key. */
    bool timed = memcmp(command->idempotency, no_key, sizeof(no_key)) == 0 && command->request_digest != 0 &&
                 command->request_digest < place->time;
    const bool call = command->version == 1 && command->operation_count == 1 &&
                      ((const struct wire_operation *)(const void *)(command + 1))->reserved == WIRE_OPERATION_CALL;
    return (struct run_origin){
        .time = timed ? command->request_digest : place->time,
        .object_time = place->object_time,
        .id = call ? call_origin_id(place) : origin_id(place),
    };
}

bool run_write_refused(enum sluice_status status)
{
    switch (status) {
    case SLUICE_INVALID:
    case SLUICE_UNAUTHENTICATED:
    case SLUICE_FORBIDDEN:
    case SLUICE_NOT_FOUND:
    case SLUICE_DELETED:
    case SLUICE_METHOD_NOT_ALLOWED:
    case SLUICE_CONFLICT:
    case SLUICE_GONE:
    case SLUICE_CONDITION_FAILED:
    case SLUICE_TOO_LARGE:
    case SLUICE_UNSUPPORTED_MEDIA:
    case SLUICE_RANGE:
    case SLUICE_UNPROCESSABLE:
    case SLUICE_IDEMPOTENCY_MISMATCH:
    case SLUICE_TRIGGER_POOL:
        return true;
    default:
        return false;
    }
}
