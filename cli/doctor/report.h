/* The findings of `sluice doctor`, and how they are shown. */
#ifndef CLI_DOCTOR_REPORT_H
#define CLI_DOCTOR_REPORT_H

#include <stdbool.h>
#include <stddef.h>

enum finding_status {
    FINDING_OK,
    FINDING_NOTE,    /* nothing is wrong, but a feature is missing or work is in progress */
    FINDING_SKIPPED, /* the check could not run */
    FINDING_WARNING,
    FINDING_FAILURE,
};

struct finding {
    enum finding_status status;
    const char *scope, *check;
    char *message, *action;
};

struct findings {
    const char *scope; /* of the findings that are added next */
    struct finding *items;
    size_t count;
    bool unavailable; /* the store is unreachable, or a part of it has no quorum */
};

/* Unless the status is OK, findings_advise must follow. */
void findings_add(struct findings *self, enum finding_status status, const char *check, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Says what to do about the last finding. */
void findings_advise(struct findings *self, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Adds an OK finding, unless the check has reported something. */
void findings_pass(struct findings *self, const char *check, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Moves the findings of `other` to the end of `self`. */
void findings_take(struct findings *self, struct findings *other);
size_t findings_count(const struct findings *self, enum finding_status status);
void findings_print(const struct findings *self, bool json);
void findings_deinit(struct findings *self);

#endif
