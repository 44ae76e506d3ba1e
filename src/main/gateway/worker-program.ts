/** Entry point of a worker of `holdfast s3 --workers N` (worker.ts). */

import { launch } from '../launch/launch.ts'

await launch('gatewayWorker')
