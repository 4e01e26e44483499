/* The sources of the package `sluice`, so that lambdas have tensors and queries on a node without it. */
#include "python/adapter/python__.h"

#include <string.h>

/* All of python/sluice, except for the fsspec file system and what only tests use. */
#define PACKAGE_MODULES                                                                                                \
    "__init__ _alerts _align _async _bulk _calendar _cast _client _columns _context _counter _dask _errors _frames "   \
    "_http _json _labels _folder _large _objects "                                                                     \
    "_pickle _proxy _query _register _remote _resample _rows _shapes _source _states _tensor _time _timeline _values " \
    "_watch _writes"

#define ARROW_MODULES                                                                                                  \
    "arrow/__init__ arrow/_batches arrow/_history arrow/_library arrow/_records arrow/_stream arrow/_types "           \
    "arrow/_versions"

#define SIGNAL_MODULES "signals/__init__ signals/_join signals/_wav"

#define VIDEO_MODULES                                                                                                  \
    "video/__init__ video/_clip video/_decoder video/_groups video/_hevc video/_lambdas "                              \
    "video/_mp4 video/_orientation video/_reader"

/* Pairs of a module's name and its source, each NUL-terminated. An empty name ends them. */
__asm__(".section .rodata\n.global python_package\n.hidden python_package\npython_package:\n"
        ".irp module," PACKAGE_MODULES " " ARROW_MODULES " " SIGNAL_MODULES " " VIDEO_MODULES "\n"
        ".asciz \"\\module\"\n.incbin \"python/sluice/\\module\\().py\"\n.byte 0\n"
        ".endr\n.byte 0\n.previous\n");
extern const char python_package[] __attribute__((visibility("hidden")));

PyObject *python_package_source(PyObject *module, PyObject *name_object)
{
    (void)module;
    const char *wanted = PyUnicode_AsUTF8(name_object);
    if (wanted == NULL)
        return NULL;
    for (const char *name = python_package; name[0] != '\0';) {
        const char *source = name + strlen(name) + 1;
        if (strcmp(name, wanted) == 0)
            return PyUnicode_FromString(source);
        name = source + strlen(source) + 1;
    }
    Py_RETURN_NONE;
}

PyObject *python_cut(PyObject *context, PyObject *none)
{
    const struct context *self = (const struct context *)context;
    (void)none;
    return python_usable(self) ? PyLong_FromUnsignedLongLong(self->cut_ns) : NULL;
}
