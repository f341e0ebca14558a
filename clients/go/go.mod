module lifeboat

go 1.27
