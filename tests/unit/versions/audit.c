#include "core/base/audit.h"

__attribute__((constructor)) static void enable_audits(void)
{
    audit_enabled = true;
}
