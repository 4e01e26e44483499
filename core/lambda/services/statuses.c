#include "core/lambda/effects/effects__.h"

int lambda__code_of(enum sluice_status status)
{
    switch (status) {
    case SLUICE_OK:
        return 0;
    case SLUICE_NOT_FOUND:
    case SLUICE_DELETED:
        return SLUICE_LAMBDA_NOT_FOUND;
    case SLUICE_GONE:
    case SLUICE_EPOCH_LOST:
        return SLUICE_LAMBDA_GONE;
    case SLUICE_INVALID:
    case SLUICE_FORBIDDEN:
    case SLUICE_METHOD_NOT_ALLOWED:
    case SLUICE_TRIGGER_POOL:
    case SLUICE_TOO_LARGE:
        return SLUICE_LAMBDA_INVALID;
    case SLUICE_DEADLINE:
        return SLUICE_LAMBDA_DEADLINE;
    case SLUICE_MEMORY:
        return SLUICE_LAMBDA_MEMORY;
    default:
        return SLUICE_LAMBDA_UNAVAILABLE;
    }
}
