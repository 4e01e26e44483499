/* The name that a lambda gets when its upload gives none. */
#ifndef SLUICE_LAMBDA_NAME_H
#define SLUICE_LAMBDA_NAME_H

/* The last part of a file's path or an object's key, without .so, .py, .c or .zip: build/shapes.so is called shapes.
 * The caller frees the result and checks it with map_lambda_name_error. NULL: no memory. */
char *lambda_name_from_path(const char *path);

#endif
