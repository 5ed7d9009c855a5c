// CIFAR-10 in its binary form. data/cifar_images.h describes the files and the augmentation.
#include <memory>

#include "core/registry.h"
#include "data/cifar_images.h"
#include "data/dataset.h"
#include "data/datasets/cifar10/cifar10.pb.h"

namespace starling {
namespace {

struct Cifar10 {
  static absl::StatusOr<std::unique_ptr<Dataset>> Create(const Cifar10Config& config,
                                                         const Dataset::Context&) {
    CifarEdition edition;
    edition.name = "cifar10";
    edition.folders = {"cifar10", "cifar-10", "cifar-10-batches-bin"};
    edition.python_folder = "cifar-10-batches-py";
    edition.download =
        "run `starling fetch cifar10`, or "
        "download and unpack https://www.cs.toronto.edu/~kriz/cifar-10-binary.tar.gz (170 MB)";
    edition.train_files = {"data_batch_1", "data_batch_2", "data_batch_3", "data_batch_4",
                           "data_batch_5"};
    edition.test_file = "test_batch";
    edition.classes = {10};
    // Of the 50,000 training images. A test measures them.
    edition.mean = {0.4914, 0.4822, 0.4465};
    edition.deviation = {0.2470, 0.2435, 0.2616};
    return ReadCifar(edition, {config.dir(), config.validation_examples(), config.normalize(),
                               config.augment()});
  }
};

STARLING_REGISTER_PLUGIN(Dataset, Cifar10, Cifar10Config,
                         PluginFacts{"cifar10",
                                     "60,000 colour images of ten classes, 32 x 32 pixels",
                                     "Krizhevsky 2009"});

}  // namespace
}  // namespace starling
