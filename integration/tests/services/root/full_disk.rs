//! Tests running out of space on a small `tmpfs`.

use thalweg_integration::full_disk::{self, SmallDisk};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_fails_the_insert_and_leaves_nothing() {
    full_disk::assert_insert_fails(&SmallDisk::tmpfs()).await;
}

#[test]
fn a_full_disk_fails_an_embedded_job_that_spills() {
    full_disk::assert_embedded_spill_fails(&SmallDisk::tmpfs());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_fails_a_cluster_job_that_spills_or_shuffles() {
    full_disk::assert_spill_and_shuffle_fail(&SmallDisk::tmpfs()).await;
}
