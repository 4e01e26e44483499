/* The methods of Context that write. */
#include "python/adapter/python__.h"

#define LARGE_BYTES 65536u /* to copy less takes no longer than to let others run Python meanwhile */

/* A class that is written in Python may have more than its memory shows, as a masked array does. */
static bool borrow_plain(PyObject *value, Py_buffer *view)
{
    if (PyType_HasFeature(Py_TYPE(value), Py_TPFLAGS_HEAPTYPE))
        return false;
    if (PyObject_GetBuffer(value, view, PyBUF_C_CONTIGUOUS | PyBUF_FORMAT) != 0) {
        PyErr_Clear();
        return false;
    }
    if (view->format == NULL || strpbrk(view->format, "OzZ&") == NULL) /* no objects or pointers */
        return true;
    PyBuffer_Release(view);
    return false;
}

static bool borrow_buffer(PyObject *value, Py_buffer *view)
{
    if (!PyObject_CheckBuffer(value))
        return PyObject_GetBuffer(value, view, PyBUF_SIMPLE) == 0; /* for its error */
    if (borrow_plain(value, view))
        return true;
    PyObject *flat = python_prelude_call("_flatten", value, NULL);
    const bool borrowed = flat != NULL && PyObject_GetBuffer(flat, view, PyBUF_SIMPLE) == 0;
    Py_XDECREF(flat);
    return borrowed;
}

bool python_bytes_borrow(PyObject *value, Py_buffer *view)
{
    if (!PyUnicode_Check(value))
        return borrow_buffer(value, view);
    Py_ssize_t size;
    const char *text = PyUnicode_AsUTF8AndSize(value, &size);
    return text != NULL && PyBuffer_FillInfo(view, value, (void *)(uintptr_t)text, size, 1, PyBUF_SIMPLE) == 0;
}

/* None is 0, and any other value must be a positive integer. `rule` says so in the error. */
static int positive(PyObject *given, uint64_t *out, const char *rule)
{
    if (given == Py_None)
        return 1;
    PyObject *index = PyNumber_Index(given);
    PyObject *error = index == NULL ? PyExc_TypeError : PyExc_ValueError;
    long long number = index == NULL ? -1 : PyLong_AsLongLong(index);
    Py_XDECREF(index);
    if (number <= 0) {
        PyErr_Clear();
        PyErr_Format(error, "%s, not %R", rule, given);
    }
    *out = (uint64_t)number;
    return number > 0;
}

/* A converter for "O&". */
static int version(PyObject *given, void *out)
{
    return positive(given, out, "if_version must be a version above 0 (put has if_absent=True for a missing object)");
}

static int send(const struct context *self, const struct sluice_lambda_write *write, bool triggers)
{
    const struct sluice_host *host = self->host;
    /* A host that a test provides need not have `write`. */
    bool plain = write->object_time_ns == 0 && write->if_version == 0 && write->patch == 0 && write->labels == NULL;
    if (plain && (triggers || write->flags == 0))
        return (triggers ? host->trigger : host->put)(self->raw, write->key, write->value, write->size,
                                                      write->content_type);
    return plain && write->flags == SLUICE_LAMBDA_REMOVE ? host->remove(self->raw, write->key)
                                                         : host->write(self->raw, write);
}

static PyObject *write_bytes(const struct context *self, struct sluice_lambda_write *write, PyObject *value,
                             const char *call)
{
    bool triggers = strcmp(call, "trigger") == 0;
    Py_buffer view;
    int result;
    if (!python_bytes_borrow(value, &view))
        return NULL;
    if (write->content_type == NULL && PyUnicode_Check(value))
        write->content_type = "text/plain";
    write->value = view.buf;
    write->size = (uint64_t)view.len;
    if (view.len < LARGE_BYTES) {
        result = send(self, write, triggers);
    } else {
        PyThreadState *thread = PyEval_SaveThread();
        result = send(self, write, triggers);
        PyEval_RestoreThread(thread);
    }
    PyBuffer_Release(&view);
    if (result != 0)
        return python_refuse(result, call, write->key);
    Py_RETURN_NONE;
}

/* The same, or a value that must be encoded first. */
static PyObject *write_value(PyObject *context, struct sluice_lambda_write *write, PyObject *value, const char *call)
{
    const struct context *self = (const struct context *)context;
    if (!python_usable(self))
        return NULL;
    const char *purpose = write->patch == SLUICE_LAMBDA_MERGE ? "merge" : call;
    PyObject *encoded = python_encode(context, purpose, &value, &write->content_type);
    PyObject *result = encoded == NULL ? NULL : write_bytes(self, write, value, call);
    Py_XDECREF(encoded);
    return result;
}

/* The same, with a mapping of labels or None. */
static PyObject *write_labeled(PyObject *context, struct sluice_lambda_write *write, PyObject *value, PyObject *labels,
                               const char *call)
{
    if (labels == Py_None)
        return write_value(context, write, value, call);
    PyObject *text = python_labels_text(labels);
    if (text == NULL)
        return NULL;
    write->labels = PyBytes_AS_STRING(text);
    PyObject *result = write_value(context, write, value, call);
    Py_DECREF(text);
    return result;
}

PyObject *python_put(PyObject *context, PyObject *arguments, PyObject *names)
{
    static char *keywords[] = {"key", "value", "content_type", "event_time", "if_version", "if_absent", "labels", NULL};
    struct sluice_lambda_write write = {0};
    PyObject *value, *labels = Py_None, *time = Py_None;
    int if_absent = 0;
    if (!PyArg_ParseTupleAndKeywords(arguments, names, "sO|z$OO&pO", keywords, &write.key, &value, &write.content_type,
                                     &time, version, &write.if_version, &if_absent, &labels) ||
        !python_write_time(context, write.key, time, &write.object_time_ns))
        return NULL;
    if (if_absent && write.if_version != 0)
        return PyErr_Format(PyExc_ValueError, "put %s: if_version and if_absent exclude each other", write.key);
    write.flags = if_absent ? SLUICE_LAMBDA_IF_ABSENT : 0;
    return write_labeled(context, &write, value, labels, "put");
}

PyObject *python_trigger(PyObject *context, PyObject *arguments, PyObject *names)
{
    static char *keywords[] = {"key", "value", "content_type", "labels", NULL};
    struct sluice_lambda_write write = {.flags = SLUICE_LAMBDA_TRIGGER};
    PyObject *value, *labels = Py_None;
    if (!PyArg_ParseTupleAndKeywords(arguments, names, "sO|z$O", keywords, &write.key, &value, &write.content_type,
                                     &labels))
        return NULL;
    return write_labeled(context, &write, value, labels, "trigger");
}

PyObject *python_patch(PyObject *context, PyObject *arguments, PyObject *names)
{
    static char *keywords[] = {"key", "patch", "format", "event_time", "if_version", "labels", NULL};
    static const char *const formats[] = {[SLUICE_LAMBDA_APPEND] = "append",
                                          [SLUICE_LAMBDA_MERGE] = "merge",
                                          [SLUICE_LAMBDA_ZSTD] = "zstd",
                                          [SLUICE_LAMBDA_CUSTOM] = "custom"};
    struct sluice_lambda_write write = {.patch = SLUICE_LAMBDA_CUSTOM};
    PyObject *value, *labels = Py_None, *time = Py_None;
    const char *format;
    if (!PyArg_ParseTupleAndKeywords(arguments, names, "sOs|$OO&O", keywords, &write.key, &value, &format, &time,
                                     version, &write.if_version, &labels) ||
        !python_write_time(context, write.key, time, &write.object_time_ns))
        return NULL;
    while (write.patch > 0 && strcmp(formats[write.patch], format) != 0)
        write.patch--;
    if (write.patch == 0)
        return PyErr_Format(PyExc_ValueError, "patch %s: the format is append, merge, zstd or custom, not %s",
                            write.key, format);
    return write_labeled(context, &write, value, labels, "patch");
}

PyObject *python_remove(PyObject *context, PyObject *arguments, PyObject *names)
{
    static char *keywords[] = {"key", "if_version", NULL};
    const struct context *self = (const struct context *)context;
    struct sluice_lambda_write write = {.flags = SLUICE_LAMBDA_REMOVE};
    if (!PyArg_ParseTupleAndKeywords(arguments, names, "s|$O&", keywords, &write.key, version, &write.if_version) ||
        !python_usable(self))
        return NULL;
    int result = send(self, &write, false);
    if (result != 0)
        return python_refuse(result, "remove", write.key);
    Py_RETURN_NONE;
}
