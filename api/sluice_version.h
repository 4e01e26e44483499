/* The version of Sluice. The build reads it from this file; change it with scripts/version. */
#ifndef SLUICE_VERSION_H
#define SLUICE_VERSION_H

#define SLUICE_RELEASE "0.8.0"

#endif
