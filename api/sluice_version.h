/* The version of Sluice. The programs print it with --version, and the build reads it from this file. */
#ifndef SLUICE_VERSION_H
#define SLUICE_VERSION_H

#define SLUICE_RELEASE "0.1.0"

#endif
