package driver

// UnderWay is how many requests of the loop the driver has.
func (l *Loop) UnderWay() int { return l.underWay }
