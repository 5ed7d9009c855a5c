// LibTorch would compute on all cores. Workers share them, so each computes on its own thread
// alone, unless train.threads_per_worker gives it more.
#ifndef MODELS_TORCH_THREADS_H_
#define MODELS_TORCH_THREADS_H_

namespace starling {

// From now on LibTorch computes on so many threads when this thread calls it. OpenMP keeps that
// setting per thread, so each thread calls this for itself. It is cheap if nothing changes.
void ComputeOnThreads(int threads);

// Does so for one thread, unless this thread has chosen a number.
void ComputeOnThisThreadOnly();

}  // namespace starling

#endif  // MODELS_TORCH_THREADS_H_
