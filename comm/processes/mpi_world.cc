#include "comm/processes/mpi_world.h"

#include <unistd.h>

#include <array>
#include <cstdlib>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "glog/logging.h"
#include "mpi.h"
#include "sodium.h"

namespace starling {
namespace {

bool may_finalize = true;

absl::Status Initialize(absl::string_view backend) {
  int initialized = 0;
  MPI_Initialized(&initialized);
  if (initialized) return absl::OkStatus();
  // Over TCP, Open MPI moves large messages by a protocol of acknowledged puts. That halves the
  // rate of links that are used in both directions at once, as all of ours are. The user's own
  // setting wins.
  setenv("OMPI_MCA_btl_tcp_flags", "send,inplace,need-ack,need-csum,hetero-rdma", /*overwrite=*/0);
  int provided = 0;
  if (MPI_Init_thread(nullptr, nullptr, MPI_THREAD_MULTIPLE, &provided) != MPI_SUCCESS) {
    return absl::UnavailableError(absl::StrCat("backend \"", backend, "\": MPI_Init failed"));
  }
  if (provided < MPI_THREAD_MULTIPLE) {
    return absl::UnavailableError(
        absl::StrCat("backend \"", backend,
                     "\": this MPI was built without MPI_THREAD_MULTIPLE, which Starling needs"));
  }
  std::atexit([] {
    if (!may_finalize) return;
    alarm(20);  // This ends the process if MPI hangs.
    MPI_Finalize();
  });
  return absl::OkStatus();
}

// Returns process 0's `address` in every process. It holds the run's word and MPI does not encrypt,
// so each process gets it in a box that is sealed for a key of its own.
std::string BroadcastSealed(const MpiWorld& world, const std::string& address) {
  constexpr size_t kTextBytes = 4096;
  using Recipient = std::array<unsigned char, crypto_box_PUBLICKEYBYTES>;
  using SealedBox = std::array<unsigned char, kTextBytes + crypto_box_SEALBYTES>;
  CHECK_GE(sodium_init(), 0);
  Recipient public_key{};
  std::array<unsigned char, crypto_box_SECRETKEYBYTES> secret_key{};
  crypto_box_keypair(public_key.data(), secret_key.data());
  std::vector<Recipient> recipients(world.rank == 0 ? world.size : 0);
  MPI_Gather(public_key.data(), sizeof(Recipient), MPI_BYTE, recipients.data(), sizeof(Recipient),
             MPI_BYTE, 0, MPI_COMM_WORLD);

  std::array<char, kTextBytes> text{};
  address.copy(text.data(), text.size() - 1);
  auto* const bytes = reinterpret_cast<unsigned char*>(text.data());
  std::vector<SealedBox> boxes(recipients.size());
  for (size_t i = 0; i < boxes.size(); ++i) {
    CHECK_EQ(crypto_box_seal(boxes[i].data(), bytes, text.size(), recipients[i].data()), 0);
  }
  SealedBox own{};
  MPI_Scatter(boxes.data(), sizeof(SealedBox), MPI_BYTE, own.data(), sizeof(SealedBox), MPI_BYTE, 0,
              MPI_COMM_WORLD);
  CHECK_EQ(
      crypto_box_seal_open(bytes, own.data(), own.size(), public_key.data(), secret_key.data()), 0);
  return text.data();
}

}  // namespace

absl::StatusOr<MpiWorld> StartMpi(absl::string_view backend, const LaunchEnvironment& launch,
                                  int workers) {
  RETURN_IF_ERROR(Initialize(backend));
  MpiWorld world;
  MPI_Comm_rank(MPI_COMM_WORLD, &world.rank);
  MPI_Comm_size(MPI_COMM_WORLD, &world.size);
  const int rank = world.rank, size = world.size;
  const bool disagrees =
      !launch.launcher.empty() && launch.size >= 0 && (launch.rank != rank || launch.size != size);
  if (disagrees) {
    return absl::InvalidArgumentError(
        absl::StrCat("backend \"", backend, "\": ", launch.launcher, " calls this process ",
                     launch.rank, " of ", launch.size, ", but MPI calls it ", rank, " of ", size,
                     "; start with --np, with mpirun.openmpi or with srun --mpi=pmix. The mpirun "
                     "of another MPI, such as conda's, cannot do it. If nothing started this "
                     "process, unset the variables of ",
                     launch.launcher));
  }
  if (size == workers) return world;
  if (size == 1 && launch.launcher.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("backend \"", backend, "\": the config has ", workers,
                     " workers, but this is one process, started by hand; start `mpirun -np ",
                     workers, " starling train ...`, or add --np=", workers));
  }
  return absl::InvalidArgumentError(
      absl::StrCat("backend \"", backend, "\": the config has ", workers, " workers, but ", size,
                   size == 1 ? " process was started; start " : " processes were started; start ",
                   workers, ", or add --set workers=", size));
}

void LeaveMpiUnfinalized() { may_finalize = false; }

absl::StatusOr<std::unique_ptr<ControlChannel>> MeetOverMpi(const MpiWorld& world,
                                                            absl::Duration patience,
                                                            absl::Duration silence) {
  if (world.rank != 0) {
    return ControlChannel::Join(BroadcastSealed(world, ""), world.rank, patience, {silence});
  }
  auto channel = ControlChannel::Listen(world.size, {silence});
  BroadcastSealed(world, channel.ok() ? (*channel)->address() : "");
  return channel;
}

}  // namespace starling
