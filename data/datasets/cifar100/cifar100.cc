// CIFAR-100 in its binary form. data/cifar_images.h describes the files and the augmentation.
#include <memory>

#include "core/registry.h"
#include "data/cifar_images.h"
#include "data/dataset.h"
#include "data/datasets/cifar100/cifar100.pb.h"

namespace starling {
namespace {

using built_in::Cifar100Config;

struct Cifar100 {
  static absl::StatusOr<std::unique_ptr<Dataset>> Create(const Cifar100Config& config,
                                                         const Dataset::Context&) {
    CifarEdition edition;
    edition.name = "cifar100";
    edition.folders = {"cifar100", "cifar-100", "cifar-100-binary"};
    edition.python_folder = "cifar-100-python";
    edition.download =
        "run `starling fetch cifar100`, or "
        "download and unpack https://www.cs.toronto.edu/~kriz/cifar-100-binary.tar.gz (169 MB)";
    edition.train_files = {"train"};
    edition.test_file = "test";
    edition.classes = {20, 100};
    // The values in common use for the 50,000 training images.
    edition.mean = {0.5071, 0.4865, 0.4409};
    edition.deviation = {0.2673, 0.2564, 0.2762};
    return ReadCifar(
        edition, {config.dir(), config.validation_examples(), config.normalize(), config.augment(),
                  config.labels() == Cifar100Config::FINE ? 1u : 0u});
  }
};

STARLING_REGISTER_PLUGIN(Dataset, Cifar100, Cifar100Config,
                         PluginFacts{"cifar100",
                                     "60,000 colour images of 100 classes, 32 x 32 pixels",
                                     "Krizhevsky 2009"});

}  // namespace
}  // namespace starling
