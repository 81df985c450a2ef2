package services

import "sync"

// A picker chooses among the instances whose weight is not 0. It is safe for concurrent use.
type picker struct {
	mu        sync.Mutex
	instances []Instance
	// credits says for each instance how far it is behind its share of the picks by weight.
	credits []int
	// first wins a tie. It varies, so that a list that often changes favours no instance.
	first               int
	weightedPicks, turn uint64
}

// reset forgets the credits, because those from large weights would starve a small one for long.
func (p *picker) reset(instances []Instance) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.instances = nil
	for _, instance := range instances {
		if instance.Weight > 0 {
			p.instances = append(p.instances, instance)
		}
	}
	p.credits = make([]int, len(p.instances))
	p.first = int(p.weightedPicks % uint64(max(1, len(p.instances))))
}

// byWeight is smooth weighted round robin: it spreads the picks of a heavy instance among the others.
func (p *picker) byWeight() (Instance, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.instances) == 0 {
		return Instance{}, false
	}
	best, total := p.first, 0
	for offset := range p.instances {
		i := (p.first + offset) % len(p.instances)
		p.credits[i] += p.instances[i].Weight
		total += p.instances[i].Weight
		if p.credits[i] > p.credits[best] {
			best = i
		}
	}
	p.credits[best] -= total
	p.weightedPicks++
	return p.instances[best], true
}

func (p *picker) inTurn() (Instance, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.instances) == 0 {
		return Instance{}, false
	}
	p.turn++
	return p.instances[(p.turn-1)%uint64(len(p.instances))], true
}
