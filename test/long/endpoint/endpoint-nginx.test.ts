/** Runs the nginx and keepalived files of deploy/balancer in network namespaces, under an S3 load. */

import { describeEndpoint } from '../../support/endpoint/suite.ts'

describeEndpoint('nginx')
