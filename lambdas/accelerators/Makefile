# The accelerator examples. OpenCL needs ocl-icd-opencl-dev; CUDA is built if nvcc is on the PATH.
ROOT := $(abspath $(dir $(lastword $(MAKEFILE_LIST)))../..)
OUT ?= $(ROOT)/build/lambdas/accelerators
NVCC ?= $(shell command -v nvcc)
CFLAGS ?= -O2 -Wall -Wextra

all: $(OUT)/dense_opencl.so $(if $(NVCC),$(OUT)/dense_cuda.so)

$(OUT)/dense_opencl.so: opencl/dense.c $(ROOT)/api/sluice_lambda.h
	mkdir -p $(@D)
	$(CC) $(CFLAGS) -I$(ROOT) -shared -fPIC -fvisibility=hidden -o $@ $< -lOpenCL

$(OUT)/dense_cuda.so: cuda/dense.cu $(ROOT)/api/sluice_lambda.h
	mkdir -p $(@D)
	$(NVCC) -O2 $(NVCCFLAGS) -I$(ROOT) -shared -Xcompiler -fPIC,-fvisibility=hidden -o $@ $<

.PHONY: all
