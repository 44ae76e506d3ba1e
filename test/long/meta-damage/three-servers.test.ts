/** The damage matrix on one of three servers. */

import { describeMatrix } from './matrix.ts'

describeMatrix('one of three servers', ['a', 'b', 'c'])
