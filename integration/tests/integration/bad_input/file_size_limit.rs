//! Tests writes that fail partway through. The suite `root` repeats them on a disk that is really full.

use thalweg_integration::full_disk::{self, SmallDisk};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_error_fails_the_insert_and_leaves_nothing() {
    full_disk::assert_insert_fails(&SmallDisk::file_size_limit()).await;
}

#[test]
fn a_write_error_fails_an_embedded_job_that_spills() {
    full_disk::assert_embedded_spill_fails(&SmallDisk::file_size_limit());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_error_fails_a_cluster_job_that_spills_or_shuffles() {
    full_disk::assert_spill_and_shuffle_fail(&SmallDisk::file_size_limit()).await;
}
