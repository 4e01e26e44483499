#include "core/base/audit.h"

bool audit_enabled;
