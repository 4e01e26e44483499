/* The command by which a shard's log says what is kept of its history. */
#include <stdlib.h>
#include <string.h>

#include "protocol/backup/restored_losses.h"
#include "protocol/retained.h"

#define KEY "retention" /* an operation has one */

struct wire_command *wire_retain_command(const struct wire_retain *retain, const struct wire_retain_rule *rules,
                                         const uint64_t *holds)
{
    return wire_retain_command_for(KEY, sizeof(KEY) - 1, retain, rules, holds);
}

struct wire_command *wire_retain_command_for(const char *key, size_t key_size, const struct wire_retain *retain,
                                             const struct wire_retain_rule *rules, const uint64_t *holds)
{
    size_t rules_size = retain->rule_count * sizeof(*rules), holds_size = retain->hold_count * sizeof(*holds);
    size_t value_size = sizeof(*retain) + rules_size + holds_size;
    size_t size = sizeof(struct wire_command) + wire_operation_bytes(key_size, 0, value_size);
    struct wire_command *command = calloc(1, size);
    if (command == NULL)
        return NULL;
    *command =
        (struct wire_command){.version = 1, .kind = WIRE_COMMAND_RETAIN, .operation_count = 1, .size = (uint32_t)size};
    uint8_t *at = (uint8_t *)(command + 1);
    const struct wire_operation operation = {.kind = WIRE_PUT,
                                             .key_size = (uint16_t)key_size,
                                             .value_size = (uint32_t)value_size,
                                             .size = (uint32_t)wire_operation_bytes(key_size, 0, value_size)};
    memcpy(at, &operation, sizeof(operation));
    memcpy(at + sizeof(operation), key, key_size);
    at += wire_operation_value_offset(key_size, 0);
    memcpy(at, retain, sizeof(*retain));
    if (rules_size > 0)
        memcpy(at + sizeof(*retain), rules, rules_size);
    if (holds_size > 0)
        memcpy(at + sizeof(*retain) + rules_size, holds, holds_size);
    return command;
}

enum sluice_status wire_retain_read(const void *data, size_t size, struct wire_retain *out,
                                    struct wire_retain_rule rules[WIRE_RETAIN_RULES_MAX],
                                    uint64_t holds[WIRE_RETAIN_HOLDS_MAX], const char **why)
{
    *why = "a retention command is shorter than its header";
    if (size < sizeof(*out))
        return SLUICE_INVALID;
    memcpy(out, data, sizeof(*out));
    *why = "retention is of a version or a kind that is not known here";
    if (out->version != 1 || out->kind < WIRE_RETAIN_RULES || out->kind > WIRE_RETAIN_VANISHED)
        return SLUICE_INVALID;
    *why = "a retention command has more than 8 rules or 64 holds, or the wrong size";
    size_t rules_size = out->rule_count * sizeof(*rules), holds_size = out->hold_count * sizeof(*holds);
    if (out->rule_count > WIRE_RETAIN_RULES_MAX || out->hold_count > WIRE_RETAIN_HOLDS_MAX ||
        size != sizeof(*out) + rules_size + holds_size ||
        (out->kind == WIRE_RETAIN_SCOPE
             ? out->hold_count != 0
             : out->kind != WIRE_RETAIN_RULES && (out->hold_count != 1 || out->rule_count != 0)))
        return SLUICE_INVALID;
    memcpy(rules, (const uint8_t *)data + sizeof(*out), rules_size);
    memcpy(holds, (const uint8_t *)data + sizeof(*out) + rules_size, holds_size);
    *why = "a retention rule must keep at least one version, and holds must be sorted by time";
    for (uint16_t i = 0; i < out->rule_count; i++)
        if (rules[i].keep == 0 || rules[i].time == 0)
            return SLUICE_INVALID;
    for (uint16_t i = 0; i < out->hold_count; i++)
        if (holds[i] == 0 || (i > 0 && holds[i] <= holds[i - 1]))
            return SLUICE_INVALID;
    return SLUICE_OK;
}
