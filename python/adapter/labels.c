/* The labels of versions: a dict in Python, and `name=value` lines in the lambda ABI. */
#include "python/adapter/python__.h"

#include <string.h>

PyObject *python_labels_create(const char *text)
{
    PyObject *labels = PyDict_New();
    while (labels != NULL && *text != '\0') {
        size_t size = strcspn(text, "\n"), name_size = strcspn(text, "=\n");
        size_t value_at = name_size + (name_size < size);
        PyObject *name = PyUnicode_DecodeUTF8(text, (Py_ssize_t)name_size, "replace");
        PyObject *value =
            name == NULL ? NULL : PyUnicode_DecodeUTF8(text + value_at, (Py_ssize_t)(size - value_at), "replace");
        if (value == NULL || PyDict_SetItem(labels, name, value) != 0)
            Py_CLEAR(labels);
        Py_XDECREF(name);
        Py_XDECREF(value);
        text += size + (text[size] != '\0');
    }
    return labels;
}

/* The store checks the rest: here it only matters that a label stays one label. NULL: an exception is set. */
static PyObject *line_of(PyObject *item)
{
    PyObject *name, *value;
    if (!PyArg_ParseTuple(item, "OO", &name, &value))
        return NULL;
    if (!PyUnicode_Check(name) || PyBool_Check(value) || !(PyUnicode_Check(value) || PyIndex_Check(value)))
        return PyErr_Format(PyExc_TypeError, "a label's name is a str, and its value a str or an int, not %R", item);
    PyObject *text = PyUnicode_FromFormat("%U=%S\n", name, value);
    PyObject *line = text == NULL ? NULL : PyUnicode_AsUTF8String(text);
    Py_XDECREF(text);
    if (line == NULL)
        return NULL;
    if (strcspn(PyBytes_AS_STRING(line), "\n") + 1 == (size_t)PyBytes_GET_SIZE(line) &&
        PyUnicode_FindChar(name, '=', 0, PY_SSIZE_T_MAX, 1) == -1)
        return line;
    Py_DECREF(line);
    return PyErr_Format(PyExc_ValueError, "a label has no control characters, and its name no '=': %R", item);
}

PyObject *python_labels_text(PyObject *labels)
{
    if (!PyObject_HasAttrString(labels, "items"))
        return PyErr_Format(PyExc_TypeError, "labels must be a mapping, not %s", Py_TYPE(labels)->tp_name);
    PyObject *items = PyMapping_Items(labels);
    PyObject *text = items == NULL ? NULL : PyBytes_FromString("");
    for (Py_ssize_t i = 0; text != NULL && i < PyList_GET_SIZE(items); i++)
        PyBytes_ConcatAndDel(&text, line_of(PyList_GET_ITEM(items, i)));
    Py_XDECREF(items);
    return text;
}
