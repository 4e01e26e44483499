/* What earlier runs have applied. The store keeps one JSON object for all site files:
 *
 *     {"format": 1, "entries": {"KIND NAME": {"site": SITE, "written": VALUE, "digest": HEX, "disabled": true}}}
 *
 * SITE is the file that applied the entry last: {"name"}, or {"folder", "file", "variables"} if it has no name, or null
 * if it was read from a pipe. "written" identifies the version of an object, or is a lambda's {"from", "to"}. "digest"
 * identifies what the file declared for an object. "disabled" marks a lambda or a graph that a run disabled as a
 * leftover. Only an admin of all keys can read it. */
#ifndef CLI_APPLY_RECORD_H
#define CLI_APPLY_RECORD_H

#include "cli/apply/site.h"

/* Sets site->record, unless the token may not read it. */
int record_load(struct site *site);
/* NULL: no site file has applied it. */
json_t *record_find(const struct site *site, const struct site_section *section, const char *name);
/* Has a run disabled it because its file no longer had it? */
bool record_disabled(const struct site *site, const struct site_entry *entry);
/* The "KIND NAME" of all entries that this file has applied, as a list. */
json_t *record_own_entries(const struct site *site);
/* Records the entries and leftovers as they are now. A failure is only a warning. */
void record_save(struct site *site);

#endif
