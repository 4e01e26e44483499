/* Decides what a check of an input changes. Pure. */
#ifndef GATEWAY_SERVICE_INPUTS_VERDICT_H
#define GATEWAY_SERVICE_INPUTS_VERDICT_H

#include "gateway/service/inputs/record.h"

struct evidence {
    struct input_activity activity;
    uint64_t now_ns;        /* cluster time */
    uint64_t remembered_ns; /* a sign of life that this gateway read earlier; 0: none */
    uint64_t calm_ns;       /* for how long the store has been able to receive signs of life */
    uint64_t expected_ms;   /* the interval of the expectation that covers its name; 0: none */
};

struct verdict {
    bool changed;     /* the record has to be stored */
    bool forgotten;   /* it can be deleted once its state has been announced */
    uint64_t wait_ns; /* until the next check */
};

/* Brings the record up to date. */
struct verdict verdict_reach(struct input_record *record, const struct evidence *evidence);

#endif
