/* The fast paths of python/sluice_lambda/_conversions.py: values and times that need no conversion run no Python. */
#include "python/adapter/python__.h"

#define CALENDAR_MIN_NS 10000000000000000LL /* a smaller number may have another unit */
#define SECONDS_MIN     1000000000U         /* a smaller number is no recent date in any unit */

static bool convert_time(PyObject *context, const char *method, const char *key, PyObject *given, uint64_t *out)
{
    int overflow = 0;
    const long long number = PyLong_CheckExact(given) ? PyLong_AsLongLongAndOverflow(given, &overflow) : 0;
    *out = (uint64_t)number;
    if (given == Py_None || number >= CALENDAR_MIN_NS)
        return true;
    PyObject *converted = PyObject_CallMethod(context, method, key != NULL ? "(Os)" : "(O)", given, key);
    if (converted == NULL)
        return false;
    *out = PyLong_AsUnsignedLongLong(converted);
    Py_DECREF(converted);
    return PyErr_Occurred() == NULL;
}

bool python_read_time(PyObject *context, PyObject *given, uint64_t *out)
{
    return convert_time(context, "_read_time", NULL, given, out);
}

void python_note_event_time(struct memory *memory, uint64_t time)
{
    memory->relative_clock |= time != 0 && time < (uint64_t)CALENDAR_MIN_NS;
}

bool python_write_time(PyObject *context, const char *key, PyObject *given, uint64_t *out)
{
    const struct context *self = (const struct context *)context;
    if (!convert_time(context, "_write_time", key, given, out) || !python_usable(self))
        return false;
    if (*out < SECONDS_MIN && PyIndex_Check(given) && PyNumber_AsSsize_t(given, NULL) == (Py_ssize_t)*out)
        python_note_event_time(self->memory, *out);
    return true;
}

static bool is_raw(PyObject *value, const char *content_type)
{
    if (PyUnicode_Check(value) || PyBytes_Check(value) || PyMemoryView_Check(value) || PyByteArray_Check(value))
        return true;
    /* A NumPy number has a buffer too, but is not a sequence. */
    return content_type == NULL && PyObject_CheckBuffer(value) && PySequence_Check(value);
}

PyObject *python_encode(PyObject *context, const char *call, PyObject **value, const char **content_type)
{
    if (is_raw(*value, *content_type))
        return Py_NewRef(*value);
    PyObject *pair = PyObject_CallMethod(context, "_encode", "Ozs", *value, *content_type, call);
    if (pair != NULL && !PyArg_ParseTuple(pair, "Oz;a content type must be a str", value, content_type))
        Py_CLEAR(pair);
    return pair;
}

PyObject *python_event_times(PyObject *context, PyObject *none)
{
    const struct context *self = (const struct context *)context;
    (void)none;
    if (!python_usable(self))
        return NULL;
    const struct sluice_lambda_object *event = &self->event->object;
    return Py_BuildValue("KKi", (unsigned long long)event->time_ns, (unsigned long long)event->object_time_ns,
                         self->memory->relative_clock);
}

PyObject *python_is_outdated(PyObject *context, PyObject *none)
{
    const struct context *self = (const struct context *)context;
    (void)none;
    if (!python_usable(self))
        return NULL;
    return PyBool_FromLong(self->host->conventions == 5);
}
