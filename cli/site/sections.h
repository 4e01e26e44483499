/* The sections cameras, mqtt and backups of a site file. */
#ifndef CLI_SITE_SECTIONS_H
#define CLI_SITE_SECTIONS_H

#include "cli/apply/site.h"

/* Checks them without the store, and sets `site->services`. Reports all errors, and returns an exit code. */
int site_read_services(struct site *site);

#endif
