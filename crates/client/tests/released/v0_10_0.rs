//! 0.10.0 added no public item, so the earlier programs cover it.
