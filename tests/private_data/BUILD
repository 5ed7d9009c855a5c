load("//tests:driver.bzl", "driver_proof", "driver_test")

driver_test(
    name = "private_data_test",
    mpirun = True,
    needs = ["python3-numpy"],
)

# It makes namespaces, so no sandbox.
driver_proof(
    name = "at_sites_proof",
    tags = ["no-sandbox"],
    deps = [
        "//tests/netcluster:sites",
        "//tests/sites:site_run",
    ],
)
