/* The labels that correct a key's readings. Frozen. See docs/design/imports.md. */
#ifndef PROTOCOL_CORRECTIONS_H
#define PROTOCOL_CORRECTIONS_H

#include "protocol/stored_labels.h"

/* The version supersedes the key's earlier versions with the same event time. If the label has a number, the
 * version has taken over the fields of that one, and a bulk write stores it only if that is still the last of them.
 *
 * With the value @TIME it is a *revision*, and supersedes only its *target*: the version with that commit timestamp or
 * source time. Version numbers would differ in a mirror.
 *
 * With @TIME+NUMBER it is a *relabel*: a copy of version NUMBER with other labels. Its target is the reading's first
 * version, and whatever supersedes that supersedes its relabels too. */
#define REPLACES_LABEL "sluice/replaces"
/* The version is no reading, and supersedes the earlier versions in a range of event times: FROM-TO in nanoseconds.
 * Without a range it is a *retraction*: an empty revision, which takes back its target. */
#define WITHDRAWS_LABEL "sluice/withdraws"
/* The version makes an earlier reading current, because the current one was withdrawn. */
#define REINSTATED_LABEL "sluice/reinstated"
/* Never stored. A history in commit order has it on the versions that no longer count as readings. */
#define SUPERSEDED_LABEL "sluice/superseded"

/* All withdrawals have this event time, so that one search in the index finds them. */
#define WITHDRAWAL_TIME 1U

struct withdrawn_range {
    uint64_t from, to; /* inclusive */
};

static inline bool withdrawn_range_has(struct withdrawn_range self, uint64_t time)
{
    return time >= self.from && time <= self.to;
}

bool labels_have(const char *labels, size_t size, const char *name);
/* Adds a mark without a value. False: they have it, or it does not fit. */
bool labels_add_name(struct stored_labels *self, const char *name);
/* The same with a number, unless that is 0. */
bool labels_add_number(struct stored_labels *self, const char *name, uint64_t number);

void labels_of_withdrawal(struct withdrawn_range range, struct stored_labels *out);
/* False: they have no valid WITHDRAWS_LABEL. */
bool labels_withdrawal(const char *labels, size_t size, struct withdrawn_range *out);

/* 0: they are not those of a revision. */
uint64_t labels_target(const char *labels, size_t size);
/* False: the marks do not fit. */
[[nodiscard]] bool labels_add_revision(struct stored_labels *self, uint64_t target, bool retracts);
/* The NUMBER of a relabel; 0: they are not those of one. */
uint64_t labels_relabeled(const char *labels, size_t size);
/* False: the mark does not fit. */
[[nodiscard]] bool labels_add_relabel(struct stored_labels *self, uint64_t target, uint64_t number);
bool labels_retract(const char *labels, size_t size);
/* The same for a stored content type. */
bool type_retracts(const char *field, size_t size);
/* Is the version with these labels and this commit timestamp that target? */
bool labels_are_of_target(const char *labels, size_t size, uint64_t time, uint64_t target);

#endif
