/** The damage matrix on one of two servers. */

import { describeMatrix } from './matrix.ts'

describeMatrix('one of two servers', ['a', 'b'])
