skip 'aws emr' 'It needs an AWS account.'
skip 'gcloud dataproc' 'It needs a Google Cloud project.'
skip 'module "thalweg"' 'It needs an AWS account. `make lint-clouds` validates the module.'
